// A real ZooKeeper of one server, on a free port.

import PatroniPlatform
import SystemPackage
import TestSupport

struct ZooKeeper: Sendable {
    private static let library = "/usr/share/java/zookeeper.jar"
    /// Nil where Debian's package isn't installed.
    static let java = FileReading.exists(FilePath(library)) ? SystemInfo.findExecutable("java") : nil

    let port: Int
    let daemon: Daemon

    static func start(in folder: String, lab: Lab) async throws -> ZooKeeper {
        let port = TestPorts.next()
        let settings = [
            "tickTime=500", "dataDir=\(folder)/zookeeper", "clientPort=\(port)", "clientPortAddress=127.0.0.1",
            "admin.enableServer=false", "4lw.commands.whitelist=ruok",
        ].joined(separator: "\n")
        try await Shell.check("printf '%s\\n' \(Shell.quoted(settings)) > \(folder)/zookeeper.cfg")
        let daemon = try Daemon(
            "zookeeper",
            command: lab.asUser + [
                java?.string ?? "java", "-Xmx96m", "-XX:+UseSerialGC", "-cp", library,
                "org.apache.zookeeper.server.quorum.QuorumPeerMain", "\(folder)/zookeeper.cfg",
            ], logFile: "\(folder)/zookeeper.log")
        try await eventually("ZooKeeper answers") {
            let ask = "exec 3<>/dev/tcp/127.0.0.1/\(port) && printf ruok >&3 && timeout 2 cat <&3"
            return try await Shell.run("bash -c \(Shell.quoted(ask))").output.contains("imok") ? true : nil
        }
        return ZooKeeper(port: port, daemon: daemon)
    }
}

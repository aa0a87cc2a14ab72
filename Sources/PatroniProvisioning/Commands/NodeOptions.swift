// The options that `init` and `join` share.

import ArgumentParser
import PatroniHTTP
import PatroniPlatform
import SystemPackage

struct NodeOptions: ParsableArguments {
    @Option(name: .customLong("name"), help: "This member's name. (default: the host name, up to its first dot)")
    var name: String?

    @Option(
        name: .customLong("address"),
        help: "The IP address at which the other machines reach this one; needed when that is not clear.")
    var address: String?

    @Option(name: .customLong("port"), help: "PostgreSQL's port. (default: 5432, or the cluster's)")
    var port: Int?

    @Option(
        name: .customLong("data-dir"),
        help: "PostgreSQL's data directory. (default: /var/lib/postgresql/CLUSTER, or /var/lib/pgsql/CLUSTER on RHEL)",
        completion: .directory)
    var dataDir: String?

    @Option(
        name: .customLong("bin-dir"),
        help: "The folder of PostgreSQL's programs. (default: the newest, or the cluster's version)")
    var binDir: String?

    func validate() throws {
        let reserved = NodeLayout.Ports()
        if let port, !(1024...65535).contains(port) { throw ValidationError("--port is from 1024 to 65535") }
        if let port, [reserved.restAPI, reserved.joinService, reserved.etcdClients, reserved.etcdPeers].contains(port) {
            throw ValidationError("--port \(port) is taken by another service of the cluster")
        }
        for (option, path) in [("--data-dir", dataDir), ("--bin-dir", binDir)] {
            guard let path else { continue }
            let parts = FilePath(path).components
            if FilePath(path).isRelative || parts.isEmpty || parts.contains(where: { $0.kind != .regular })
                || path.contains(where: \.isNewline)
            {
                throw ValidationError("\(option) wants a plain absolute path, such as /srv/postgresql/shop")
            }
        }
    }

    func memberName() throws(NodeError) -> String {
        let name = name ?? String(SystemInfo.hostName.prefix { $0 != "." })
        try NodeRecord.validateName(name, describedAs: self.name == nil ? "without --name the host name" : "the name")
        return name
    }

    func dataDirectory(scope: String) -> FilePath {
        dataDir.map { FilePath("/").appending($0) } ?? Distribution().postgresHome.appending(scope)
    }

    /// Throws if the options differ from those of the first `init` or `join` on this node. They must match, because
    /// repeating the command resumes the saved plan of that first run.
    func requireSameAsFirstRun(recordedIn node: NodeRecord, isSameCommand: Bool) throws(NodeError) {
        if node.stage == .leaving {
            throw NodeError("this machine is leaving \(node.scope): finish that with patroni leave")
        }
        var isSame = isSameCommand && name ?? node.name == node.name
        isSame = isSame && IPAddress(address ?? node.address) == IPAddress(node.address)
        if let plan = node.unfinishedSetupPlan, node.role != .witness {
            isSame =
                isSame && port ?? plan.postgresPort == plan.postgresPort
                && FilePath(binDir ?? plan.postgresSetting("bin_dir")) == FilePath(plan.postgresSetting("bin_dir"))
            isSame =
                isSame
                && (dataDir == nil || dataDirectory(scope: node.scope) == FilePath(plan.postgresSetting("data_dir")))
        }
        if isSame { return }
        let command = node.role == .initialDatabaseNode ? "init" : node.role == .witness ? "join --witness" : "join"
        throw NodeError(
            "patroni \(command) has \(node.unfinishedSetupPlan == nil ? "made" : "begun to make") this machine \(node.name) at "
                + "\(node.address) in \(node.scope). Repeat that command as it was, or run patroni leave first")
    }
}

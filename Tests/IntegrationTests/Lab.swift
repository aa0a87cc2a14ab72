// What all clusters of a test run share: staged binaries, an unprivileged user, real Patroni for comparison.

import Glibc
import PatroniPlatform
import Synchronization
import SystemPackage
import TestSupport

/// One implementation under test: how to start its agent and its control command.
struct Implementation: Sendable, Hashable {
    var name: String
    var agent: String
    var control: String
}

/// Made once a test run. Its folder and everything started below it end with the test process, however that ends.
struct Lab: Sendable {
    /// Owned by ``user``.
    var folder: String
    /// Nil: the tests don't run as root, so everything runs as their own user.
    var user: String?
    var postgresPrograms: String
    var ours: Implementation

    static let shared = Task { try await Lab.make() }

    /// The absolute path as a relative one from the working directory.
    static func seenFromHere(_ path: String) -> String {
        let depth = SystemInfo.workingDirectory.components.count
        return String(repeating: "../", count: depth) + path.dropFirst()
    }

    static let root = "/" + #filePath.split(separator: "/").dropLast(3).joined(separator: "/")

    private static func make() async throws -> Lab {
        let user: String? = getuid() == 0 ? "postgres" : nil
        let folder = try await Shell.check("mktemp -d ${TMPDIR:-/tmp}/patroni-it.XXXXXX")
        var lab = Lab(
            folder: folder, user: user, postgresPrograms: try await Shell.check("\(root)/scripts/postgres-bindir"),
            ours: Implementation(name: "ours", agent: "\(folder)/bin/patroni", control: "\(folder)/bin/patronictl"))
        try await Shell.check("chmod 755 \(folder)")
        try await Janitor.watch(folder)
        if !isOverridden {
            try await Shell.check("\(root)/scripts/stage-binaries \(folder)/bin \(user ?? "")")
            // As in the packages, both programs are one executable.
            try await Shell.check("ln -f \(folder)/bin/patroni \(folder)/bin/patronictl")
        }
        lab.ours.agent = variable("PATRONI_TEST_AGENT") ?? lab.ours.agent
        lab.ours.control = variable("PATRONI_TEST_CONTROL") ?? lab.ours.control
        if let user { try await Shell.check("chown \(user): \(folder)") }
        return lab
    }

    /// True when the scenarios run against another implementation, to check the tests themselves.
    static var isOverridden: Bool { variable("PATRONI_TEST_AGENT") != nil }

    static func variable(_ name: String) -> String? {
        getenv(name).map { String(cString: $0) }.flatMap { $0.isEmpty ? nil : $0 }
    }

    /// Patroni 4.1.6, in the virtual environment `PATRONI_TEST_VENV` or in a temporary one.
    func realPatroni() async throws -> Implementation {
        let folder = Self.variable("PATRONI_TEST_VENV") ?? "\(self.folder)/python"
        if getuid() == 0 { try await Shell.check("mkdir -p \(folder) && chmod 755 \(folder)") }
        try await Shell.check("\(Self.root)/scripts/python-patroni \(folder)", seconds: 240)
        return Implementation(name: "python", agent: "\(folder)/bin/patroni", control: "\(folder)/bin/patronictl")
    }

    /// The words that make a command run as the unprivileged user.
    var asUser: [String] {
        guard let user else { return [] }
        return ["/usr/bin/setpriv", "--reuid=\(user)", "--regid=\(user)", "--init-groups", "--"]
    }
}

/// `scripts/cluster-janitor`: ends everything below a folder when this process lets go of it.
enum Janitor {
    /// Held open until this process ends; never read.
    private static let lifelines = Mutex<[String: Int32]>([:])

    static func watch(_ folder: String) async throws {
        try await Shell.check("mkfifo \(folder)/lifeline")
        _ = try DetachedProcess.start(
            "/bin/bash", ["\(Lab.root)/scripts/cluster-janitor", folder], environment: ["PATH": "/usr/bin:/bin"])
        // Opening for reading and writing doesn't wait for the janitor; the janitor then waits for this process to end.
        let descriptor = open("\(folder)/lifeline", O_RDWR | O_CLOEXEC)
        guard descriptor >= 0 else { throw NoLifeline(folder: folder) }
        lifelines.withLock { $0[folder] = descriptor }
    }

    /// Lets go of a folder now and waits until it is cleaned up.
    static func release(_ folder: String) async throws {
        if let descriptor = lifelines.withLock({ $0.removeValue(forKey: folder) }) { close(descriptor) }
        try await eventually("\(folder) cleaned up", within: .seconds(30)) {
            access("\(folder)/lifeline", F_OK) != 0 ? true : nil
        }
    }

    struct NoLifeline: Error { var folder: String }
}

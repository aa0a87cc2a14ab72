// patronictl reads the node's configuration directory only if it has no other configuration.

import FoundationEssentials
import Glibc
import PatroniPlatform
import SystemPackage
import TestSupport
import Testing

@testable import PatroniControl

@Suite(.fewAtATime) struct SystemConfigurationTests {
    private let root = "\(FileManager.default.temporaryDirectory.path)/patronictl-\(UUID())"

    private func write(_ path: String, scope: String) throws {
        try FileTree.create(FilePath(root + path).parent)
        try AtomicFile.write(FilePath(root + path), "scope: \(scope)\nembedded: {path: \(root)/store}\n")
    }

    private func list(_ options: [String] = [], _ environment: [String: String] = [:]) async -> String {
        let terminal = ScriptedTerminal([])
        _ = await ControlProgram.run(
            options + ["list"], environment: environment.merging(["HOME": root]) { own, _ in own }, terminal: terminal,
            systemDirectory: FilePath(root + "/etc"))
        return terminal.output + terminal.complaints
    }

    @Test func `every other source takes precedence`() async throws {
        defer { try? FileTree.remove(FilePath(root)) }
        try FileTree.create(FilePath(root + "/etc"))
        #expect(await list().contains("no DCS is configured"))
        try write("/etc/patroni.yml", scope: "system")
        try write("/named.yml", scope: "named")
        #expect(await list([], ["PATRONI_LOG_LEVEL": "ERROR"]).contains("Cluster: system"))
        #expect(await list(["-c", root + "/named.yml"]).contains("Cluster: named"))
        #expect(await list([], ["PATRONICTL_CONFIG_FILE": root + "/named.yml"]).contains("Cluster: named"))
        #expect(await !list([], ["PATRONI_EMBEDDED_PATH": root + "/other"]).contains("system"))
        try write("/.config/patroni/patronictl.yaml", scope: "own")
        #expect(await list().contains("Cluster: own"))
    }

    @Test func `a directory that cannot be read is reported`() async throws {
        defer { try? FileTree.remove(FilePath(root)) }
        try FileTree.create(FilePath(root + "/etc"))
        // Permissions do not restrict root, but a dangling link is unreadable for every user.
        #expect(symlink(root + "/missing", root + "/etc/patroni.yml") == 0)
        #expect(await list().contains("could not read the configuration in \"\(root)/etc\""))
    }
}

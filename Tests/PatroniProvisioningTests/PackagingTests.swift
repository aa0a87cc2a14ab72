// The systemd units of the maintenance and join services, and what purging the package reports.

import PatroniPlatform
import SystemPackage
import Testing

@testable import PatroniProvisioning

@Suite("Units and package scripts") struct PackagingTests {
    private func lines(_ unit: String) throws -> [Substring] {
        try OwnedFile.read(FilePath("\(projectRoot)/deploy/systemd/\(unit)")).split(separator: "\n")
    }

    @Test(arguments: [Services.maintenance, Services.joinService]) func `the root services are sandboxed`(
        _ unit: String
    ) throws {
        let lines = try lines(unit)
        for setting in ["ProtectSystem=strict", "NoNewPrivileges=yes", "CapabilityBoundingSet=", "SystemCallFilter="] {
            #expect(lines.contains { $0.hasPrefix(setting) }, "\(setting)")
        }
    }

    @Test func `no command receives etcd's environment as root`() throws {
        let commands = try lines(Services.etcd).filter { $0.hasPrefix("Exec") }
        #expect(!commands.isEmpty && commands.allSatisfy { $0.contains("=/") })
        #expect(try lines(Services.etcd).contains("EnvironmentFile=-\(NodeLayout().etcdOneTimeSettingsFile)"))
    }

    @Test func `a purge lists the remaining secrets and deletes none`() async throws {
        let node = try await TestMachine(1)
        let layout = node.layout
        try node.record.write(layout)
        try OwnedFile.write(
            layout.configurationFile.appendingSuffix(".left"), "postgresql:\n  data_dir: /srv/shop\n", for: .owner)
        func run(_ action: String) async throws -> String {
            try await ToolRunner().run([
                "env", "DPKG_ROOT=\(layout.root)", "sh", projectRoot + "/deploy/debian/postrm", action,
            ])
        }
        #expect(try await run("upgrade").isEmpty)
        let output = try await run("purge")
        for path in [
            layout.caKey, layout.certificateDirectory, layout.etcdConfigurationDirectory,
            layout.configurationFile.appendingSuffix(".left"),
        ] {
            #expect(
                output.contains("  \(path.string.dropFirst(layout.root.string.count)): ") && FileReading.exists(path),
                "\(path)")
        }
        #expect(output.contains("/srv/shop") && output.contains("patroni remove"))
        try FileTree.removeContents(layout.root)
        #expect(try await run("purge").isEmpty)
    }
}

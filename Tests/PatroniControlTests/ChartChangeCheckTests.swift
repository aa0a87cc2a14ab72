// The parameters that the Helm chart's Job refuses.

import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniSupport
import SystemPackage
import Testing

@testable import PatroniControl

@Suite struct ChartChangeCheckTests {
    @Test(arguments: [
        ("4.1.5", "host shop shop all md5", false), ("4.1.5", "host replication standby all md5", true),
        (PatroniVersion.text, "host shop shop all md5", true),
    ])
    func `a pg_hba without replication waits for members of an earlier release`(
        version: String, rule: String, isAccepted: Bool
    ) {
        var member = Member(name: "shop-0")
        (member.patroniVersion, member.upgradeProtocolVersion) = (version, MajorUpgrade.protocolVersion)
        let values: JSONObject = ["postgresql": ["pg_hba": [.string(rule)]], "helm_chart": ["members": ["shop-0"]]]
        let result: Void? = try? ChartChangeCheck.requireReplicationAccess(values, replacing: [:], on: [member])
        #expect((result != nil) == isAccepted)
    }

    @Test(
        arguments: [
            (["shared_preload_libraries": "installed, \"installed.so\", /volume/other"], true),
            (["shared_preload_libraries": ""], true),
            (["shared_preload_libraries": "installed,misspelt"], false),
            (["session_preload_libraries": "misspelt"], false),
            (["shared_preload_libraries": "elsewhere", "dynamic_library_path": "/volume"], true),
            (["work_mem": "4GB"], true),
            (["work_mem": "4G"], false),
        ] as [(JSON, Bool)])
    func `only a new problem is refused`(parameters: JSON, isAccepted: Bool) throws {
        let root = FilePath("/tmp/patroni-image-\(SystemClock().now.nanoseconds)")
        defer { try? FileTree.remove(root) }
        try FileTree.create(root.appending("17/lib"))
        try AtomicFile.write(root.appending("17/lib/installed.so"), "")
        let check = ChartChangeCheck(installationRoot: root)
        let values: JSONObject = ["postgresql": ["parameters": parameters]]
        #expect(((try? check.requireUsable(values, replacing: [:])) != nil) == isAccepted)
        try check.requireUsable(values.patched(with: ["ttl": 40]), replacing: values)
    }
}

// The TLS settings of a new cluster, on a real PostgreSQL server.

import Glibc
import PatroniConfiguration
import PatroniPlatform
import PatroniSupport
import SystemPackage
import TestSupport
import Testing

@testable import PatroniProvisioning

@Suite("TLS in a new cluster", .fewAtATime) struct PostgresTLSTests {
    private func settings(_ layout: NodeLayout, certificate: String? = nil) -> JSONObject {
        var tree = MemberConfigurationBuilder(layout: layout, name: "pg1", address: "127.0.0.1")
            .firstMemberConfiguration(
                scope: "shop", .init(dataDirectory: "/srv/shop", binDirectory: "/opt/bin", port: 5432),
                .init(superuser: "secret", replication: "secret", restAPI: "secret"), dcs: nil, locale: "C")
        if let certificate { tree.set(.string(certificate), at: ["postgresql", "parameters", "ssl_cert_file"]) }
        PostgresTLSPolicy(layout: layout).apply(to: &tree, isAdopted: certificate != nil)
        return tree
    }

    @Test func `superusers need TLS, and replication and rewind verify the server`() async throws {
        let (node, stranger) = (try await TestMachine(1), try await TestMachine(1))
        let (root, bin, port) = (node.layout.root, InstalledServer.folder, "\(node.layout.ports.restAPI)")
        let (data, tools) = (root.appending("server/data").string, node.host.tools)
        let postgres = SystemInfo.isSuperuser ? tools.running(as: "postgres") : tools
        let tree = settings(node.layout)
        try FileTree.create(root.appending("server"))
        try AtomicFile.write(
            root.appending("server/hba"), (tree["postgresql"]?["pg_hba"]).stringArray.joined(separator: "\n"))
        try AtomicFile.write(
            root.appending("server/identity"), try OwnedFile.read(node.layout.memberCertificateAndKeyFile))
        chmod(root.string, 0o755)
        if SystemInfo.isSuperuser { try await tools.run(["chown", "-R", "postgres", root.appending("server").string]) }
        try await postgres.run([bin + "/initdb", "-N", "-U", "postgres", "-D", data])
        try await postgres.run(
            [bin + "/postgres", "--single", "-D", data, "-c", "password_encryption=scram-sha-256", "postgres"],
            input:
                "ALTER ROLE postgres PASSWORD 'secret';\nCREATE ROLE replicator LOGIN REPLICATION PASSWORD 'secret';\n")
        let options =
            "-p \(port) -h 127.0.0.1 -k '' -c hba_file=\(root)/server/hba -c ssl=on"
            + " -c ssl_cert_file=../identity -c ssl_key_file=../identity"
        try await postgres.run([
            bin + "/pg_ctl", "start", "-D", data, "-l", root.appending("server/log").string, "-o", options,
        ])

        func failure(_ tree: JSONObject, _ user: String, _ extra: String = "") async -> String {
            let login = (tree["postgresql"]?["authentication"]?[user]).stringDictionary
                .map { "\($0.key == "username" ? "user" : $0.key)=\($0.value)" }.joined(separator: " ")
            let target =
                "host=127.0.0.1 port=\(port) dbname=postgres replication=\(user == "replication") \(login) \(extra)"
            return await complaint { try await tools.run([bin + "/psql", "-X", "-c", "SHOW ssl", target]) }
        }
        for user in ["superuser", "replication"] {
            #expect(await failure(tree, user) == "")
            #expect(await failure(tree, user, "sslmode=disable").contains("pg_hba.conf"))
            #expect(await failure(settings(stranger.layout), user).contains("certificate verify failed"))
            #expect(await failure(settings(stranger.layout, certificate: "server.crt"), user) == "")
        }
        try await postgres.run([bin + "/pg_ctl", "stop", "-m", "immediate", "-D", data])
        withExtendedLifetime((node, stranger)) {}
    }

    @Test func `a node that joins copies the policy of its cluster`() throws {
        var earlier = settings(NodeLayout())
        earlier.apply(patch: [
            "postgresql": ["use_unix_socket": .null, "authentication": ["superuser": ["sslmode": .null]]]
        ])
        for theirs in [settings(NodeLayout()), earlier] {
            var invitation = JoinBundle(scope: "shop", clientAddress: "10.0.0.2")
            invitation.peerConfiguration = theirs
            let joined = MemberConfigurationBuilder(layout: NodeLayout(), name: "pg2", address: "10.0.0.2")
                .joiningMemberConfiguration(
                    invitation, .init(dataDirectory: "/srv/shop", binDirectory: "/opt/bin", port: 5432))
            for key in ["authentication", "pg_hba", "use_unix_socket"] {
                #expect(joined["postgresql"]?[key] == theirs["postgresql"]?[key])
            }
            #expect(IgnoredSettings.warnings(inLocal: joined, dynamic: [:]).isEmpty)
        }
    }
}

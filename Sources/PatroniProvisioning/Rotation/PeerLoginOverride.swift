// Lets the agent log in to its own server while that server has other passwords than the leader.

import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniSupport
import SystemPackage

/// A temporary configuration file that makes the agent use peer authentication. Without a login, the agent could not
/// detect that the server has diverged, so the server would never be rewound and never receive the new passwords.
struct PeerLoginOverride: Sendable {
    let host: Host

    private var file: FilePath { host.layout.peerLoginSettingsFile }

    /// Writes the file unless it exists, and returns whether it did.
    @discardableResult
    func enable() throws(NodeError) -> Bool {
        guard !FileReading.exists(file), let postgres = try LocalMember(host).settings["postgresql"],
            postgres["pg_hba"]?.array != nil, let superuser = postgres["authentication"]?["superuser"]
        else { return false }
        let role = (superuser["username"]?.string ?? "postgres").doubleQuoted
        // Peer authentication has no channel binding. pg_rewind keeps the superuser's original requirements.
        var authentication: JSONObject = ["superuser": ["channel_binding": "prefer"]]
        if postgres["authentication"]?["rewind"] == nil { authentication["rewind"] = superuser }
        var settings: JSONObject = ["use_unix_socket": true, "authentication": .object(authentication)]
        // A role's list replaces the base list, even if it is in the dynamic configuration.
        let dynamic = savedDynamicConfiguration(in: postgres["data_dir"]?.string ?? "")?["postgresql"]
        let additions = [
            ("pg_hba", "local all \(role) peer map=patroni_agent"),
            ("pg_ident", "patroni_agent \(host.layout.postgresUser) \(role)"),
        ]
        for (base, line) in additions {
            for key in ServerRole.variants(of: base) {
                let lines = (postgres[key] ?? dynamic?[key])?.array
                if lines != nil || key == base { settings[key] = .array([.string(line)] + (lines ?? [])) }
            }
        }
        let comment =
            "# Temporary settings. patroni-care deletes this file when PostgreSQL has the current passwords.\n"
        try OwnedFile.write(
            file, comment + YAML.text(["postgresql": .object(settings)]), for: .group(of: host.layout.postgresUser))
        return true
    }

    private func savedDynamicConfiguration(in dataDirectory: String) -> JSON? {
        try? JSON.parse(OwnedFile.read(AgentFile.dynamicConfiguration.path(in: FilePath(dataDirectory))))
    }

    func disableIfPasswordsWork() async throws(NodeError) {
        guard FileReading.exists(file) else { return }
        let settings = try LocalMember(host).settings
        let (roles, passwords) = (try ClusterRoles(settings, time: host.time), PasswordFiles.passwords(in: settings))
        guard await roles.accepts(passwords) else { return }
        // Until now, this server has accepted the old passwords.
        let members = (try? await LocalMember(host).cluster())?.members ?? []
        try await roles.terminateClientSessions(
            using: passwords, members: members.map(\.name.text),
            at: LocalAddresses.current.literals
                + members.compactMap { $0.endpoint?.host }.filter { IPAddress($0) != nil })
        try OwnedFile.remove(file)
        try await host.services.reloadIfRunning(Services.agent)
    }
}

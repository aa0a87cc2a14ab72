// Reports how this configuration behaves differently once patroni-swift has replaced Patroni.

import PatroniClusterModel
import PatroniConfiguration
import PatroniDiagnostics
import PatroniPlatform
import PatroniSupport

extension Preflight {
    /// Returns nothing unless a member runs Patroni.
    static func migrationFindings(in cluster: Cluster, _ configuration: LayeredConfiguration) -> [PreflightFinding] {
        let members = cluster.members.filter(\.runsPatroni)
        guard !members.isEmpty else { return [] }
        let outdated = members.filter { $0.patroniVersion.flatMap { Int($0.prefix(while: \.isNumber)) } ?? 4 < 4 }.map {
            PreflightFinding(
                "migration", .warning,
                "member \"\($0.name)\" runs Patroni \($0.patroniVersion ?? ""), which is older than 4.0",
                remedy: "Follow \"Migrating from Patroni 3\" in migration.md.")
        }
        let differences = differencesFromPatroni(configuration.local, configuration.cluster).map {
            PreflightFinding("migration", .warning, $0.change, remedy: "To keep Patroni's behaviour, \($0.remedy).")
        }
        return outdated + differences + logicalSlotFindings(configuration.dynamic) + [
            additionsFinding(configuration.local, configuration.cluster)
        ]
    }

    /// No setting restores Patroni's behaviour, because a new slot would make its consumer skip commits.
    private static func logicalSlotFindings(_ dynamic: JSONObject) -> [PreflightFinding] {
        (dynamic["slots"]?.object?.pairs ?? []).filter { $0.value["plugin"] != nil }.map { slot, _ in
            PreflightFinding(
                "migration", .warning,
                "if a replica without a copy of logical slot \"\(slot)\" is promoted, the slot is not created again",
                remedy: """
                    Before the switchover, check that "patronictl ready" passes. To copy the slot, the rewind user (or \
                    else the superuser) must be able to connect to the primary.
                    """)
        }
    }

    private static func differencesFromPatroni(_ local: AgentConfiguration, _ settings: ClusterSettings)
        -> [(change: String, remedy: String)]
    {
        func edit(_ assignment: String) -> String { "run \"patronictl edit-config -s \(assignment)\"" }
        var found: [(change: String, remedy: String)] = []
        if settings.isSynchronous, settings.allowsSealedFailover {
            let silence = settings.effectiveSealedFailoverSilence
            found.append(
                (
                    """
                    when all members are migrated, a failover starts \(silence.preciseDescription) after the leader has \
                    stopped responding, instead of after ttl (\(settings.ttl.wholeSeconds) s), and also if the primary's \
                    storage stalls for several seconds
                    """, edit("sealed_failover=off")
                ))
        }
        if local.fencerMode != .off {
            found.append(
                (
                    "if the leader's agent crashes or hangs, PostgreSQL is killed before the leader lock expires",
                    "set \"fencer.mode\" to \"off\" in the local configuration file"
                ))
        }
        if settings.isSynchronous, settings.isSynchronousModeStrict, !settings.usesWildcardInStrictMode {
            found.append(
                (
                    "in strict mode, only members can confirm commits", edit("synchronous_mode_strict_wildcard=true")
                ))
        }
        if !settings.checkTimeline, !settings.allowsOlderTimeline, !settings.isStandbyCluster {
            found.append(("a member on an older timeline is not promoted automatically", edit("check_timeline=false")))
        }
        let options = local.postgres.replicaMethodSections["basebackup"]?.text() ?? ""
        if local.postgres.replicaCreationMethods.contains("basebackup"), !options.contains("checkpoint") {
            found.append(
                (
                    "a new replica starts its base backup with a fast checkpoint",
                    "add \"checkpoint: spread\" to \"postgresql.basebackup\""
                ))
        }
        return found
    }

    private static func additionsFinding(_ local: AgentConfiguration, _ settings: ClusterSettings) -> PreflightFinding {
        let hasArchiveCommand = local.postgres.parameters["archive_command"] != nil
        let remarks = [
            settings.isSynchronous ? nil : "Fast failover needs synchronous_mode, or \"sealed_failover: always\".",
            hasArchiveCommand ? "\"patronictl backup setup\" does not replace the configured archive_command." : nil,
            "\"patroni join\", \"patroni rotate\" and the etcd maintenance need a cluster from \"patroni init\".",
        ]
        return PreflightFinding(
            "migration", .ok, "when all members are migrated, backups, major upgrades and the virtual IP can be used",
            remedy: remarks.compactMap(\.self).joined(separator: "\n"))
    }

    /// `allowlist_include_members` does not apply to the requests that affect a failover (API-028).
    static func allowlistFinding(in cluster: Cluster, _ configuration: LayeredConfiguration, time: any TimeSource) async
        -> PreflightFinding?
    {
        let (allowlist, settings) = (configuration.local.restAPI.allowlist, configuration.cluster)
        guard !allowlist.isEmpty, settings.takeoverListKey != nil || settings.isFailsafeModeEnabled else { return nil }
        func addresses(of host: String) async -> [IPAddress] {
            await HostResolver.addresses(of: host, by: time.now + .seconds(2), time: time).compactMap { IPAddress($0) }
        }
        var networks = allowlist.compactMap { IPNetwork($0) }
        for host in allowlist where IPNetwork(host) == nil && !host.contains("/") {
            networks += await addresses(of: host).map { IPNetwork($0) }
        }
        var rejected: [String] = []
        for member in cluster.members where member.name != configuration.local.name {
            guard let host = member.apiURL.flatMap(MemberURL.init)?.host else { continue }
            let isAllowed = await addresses(of: host).contains { address in networks.contains { $0.contains(address) } }
            if !isAllowed { rejected.append("\(member.name) (\(host))") }
        }
        guard !rejected.isEmpty else { return nil }
        return PreflightFinding(
            "allowlist", .warning,
            """
            restapi.allowlist rejects the heartbeats and failsafe requests of \(rejected.joined(separator: ", ")), so \
            sealed failover (fast failover) and failsafe mode cannot work
            """, remedy: "Add these addresses to restapi.allowlist. allowlist_include_members does not apply to them.")
    }
}

// Checks that the agent can connect to PostgreSQL, that Debian's cluster tools no longer own the data directory, and
// that this node has not been removed from the cluster.

import PatroniClusterModel
import PatroniConfiguration
import PatroniDCS
import PatroniPlatform
import PatroniPostgres
import PatroniSupport

extension Preflight {
    /// Checks whether the agent can log in to PostgreSQL, by evaluating the pg_hba rules and, if PostgreSQL is running,
    /// by connecting. Returns nil if the result is inconclusive.
    func connectionFinding(isRunning: Bool) async -> PreflightFinding? {
        let name = "agent's connection"
        let access = await AgentHBACheck.strictest(postgresSettings)
        let remedy = access.map { $0.remedy(isLocal: configuration.localTree["postgresql"]?[$0.key] != nil) }
        if let access, access.verdict == .denied {
            return PreflightFinding(name, .failure, access.denialMessage, remedy: remedy)
        }
        guard isRunning else { return nil }
        do throws(SQLError) {
            try await SQLConnection.open(postgresSettings.agentConnection, by: time.now + .seconds(5)).close()
            return .ok(name, "accepted by PostgreSQL")
        } catch {
            guard let refusal = LoginRefusal(error), [.hostBasedAuthentication, .credentials].contains(refusal.cause)
            else { return nil }
            if refusal.cause == .credentials {
                return PreflightFinding(name, .failure, refusal.message, remedy: refusal.advice)
            }
            guard access?.verdict == .allowed else {
                return PreflightFinding(
                    name, .failure, refusal.message, remedy: remedy ?? "Add a rule for the agent to pg_hba.conf.")
            }
            return PreflightFinding(
                name, .warning, refusal.message,
                remedy: """
                    The rules in postgresql.pg_hba allow the connection, but are not loaded yet. Run "patronictl reload".
                    """
            )
        }
    }

    func debianRegistrationAndRemovalFindings() async -> [PreflightFinding] {
        var findings = await DebianCluster.clusters(containing: postgresSettings.dataDirectory).map { cluster in
            PreflightFinding(
                "Debian cluster", .warning,
                "the data directory is registered as Debian cluster \(cluster.version)/\(cluster.name), so "
                    + "purging the package postgresql-\(cluster.version) would delete the data",
                remedy: FileReading.areSameFile(cluster.configurationDirectory, postgresSettings.configDirectory)
                    ? "Do not purge that package. The Debian cluster has to stay registered, because this member "
                        + "uses its configuration directory."
                    : "Run \"patroni unregister\" as root.")
        }
        if await offPool({ EtcdMembership.read(EtcdMembership.path(scope: localConfiguration.scope)) })?.isRemoved
            == true
        {
            findings.append(
                PreflightFinding(
                    "membership", .failure, EtcdMembership.removalMessage, remedy: EtcdMembership.removalHint))
        }
        return findings
    }
}

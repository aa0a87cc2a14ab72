// Connects the restore verification to the agent and its REST API.

import Logging
import PatroniAPI
import PatroniBackup
import PatroniClusterModel
import PatroniLoop
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import SystemPackage

extension RestoreVerifier: RestoreVerifying {
    init(for agent: Agent) {
        self.init(time: agent.ports.time, logger: Logger(label: "patroni.backup")) {
            (await agent.localConfiguration, agent.ports.status.current.cluster?.leaderMember?.endpoint)
        }
    }

    package func startVerification(_ request: RestoreRequest?, keepsCopy: Bool) -> JSON? {
        start(request, keepsCopy: keepsCopy).flatMap { try? JSON(encoding: $0) }
    }

    package func deleteRestoredCopy() async throws(JobFailure) -> String? {
        do throws(BackupError) { return try await deleteCopy()?.string } catch { throw JobFailure(error.description) }
    }

    package func verificationStatus() -> JSON? { poll().flatMap { try? JSON(encoding: $0) } }
}

extension RestoreTestScheduler {
    init(_ verifier: RestoreVerifier, for agent: Agent) {
        self.init(verifier, status: agent.ports.status, logger: Logger(label: "patroni.backup")) {
            await agent.localConfiguration
        }
    }
}

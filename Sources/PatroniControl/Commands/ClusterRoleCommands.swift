// The `demote-cluster` and `promote-cluster` commands, which convert a cluster to a standby cluster and back (CTL-072
// to CTL-075).

import ArgumentParser
import PatroniClusterModel
import PatroniHTTP
import PatroniPlatform
import PatroniSupport

struct DemoteClusterCommand: ControlCommand {
    static let configuration = CommandConfiguration(
        commandName: "demote-cluster", abstract: "Demote the cluster to a standby cluster")

    @ParentCommand var patronictl: Patronictl
    @Argument(help: .optionalClusterName) var clusterName: String?
    @OptionGroup var force: ForceOption
    @Option(name: .customLong("host"), help: "Host of the remote primary to replicate from")
    var host: String?
    @Option(name: .customLong("port"), help: "Port of the remote primary")
    var port: Int?
    @Option(
        name: .customLong("restore-command"), help: "Command that restores WAL files from the remote primary's archive")
    var restoreCommand: String?
    @Option(name: .customLong("primary-slot-name"), help: "Replication slot to use on the remote primary")
    var primarySlotName: String?

    func execute(_ session: ControlSession) async throws(ControlError) {
        var section = JSONObject()
        section["host"] = nonEmptyJSONString(host)
        section["port"] = port.flatMap { $0 == 0 ? nil : .int(Int64($0)) }
        section["primary_slot_name"] = nonEmptyJSONString(primarySlotName)
        section["restore_command"] = nonEmptyJSONString(restoreCommand)
        guard StandbyClusterSource(section) != nil else {
            throw .failed("At least --host, --port or --restore-command should be specified")
        }
        try await StandbyClusterConversion(
            newStandbyClusterSection: section, scope: try session.resolveScope(clusterName),
            skipsConfirmation: force.isForced
        )
        .run(session)
    }

    private func nonEmptyJSONString(_ value: String?) -> JSON? { value.flatMap { $0.isEmpty ? nil : .string($0) } }
}

struct PromoteClusterCommand: ControlCommand {
    static let configuration = CommandConfiguration(
        commandName: "promote-cluster", abstract: "Promote a standby cluster to a primary cluster")

    @ParentCommand var patronictl: Patronictl
    @Argument(help: .optionalClusterName) var clusterName: String?
    @OptionGroup var force: ForceOption

    func execute(_ session: ControlSession) async throws(ControlError) {
        try await StandbyClusterConversion(
            newStandbyClusterSection: nil, scope: try session.resolveScope(clusterName),
            skipsConfirmation: force.isForced
        )
        .run(session)
    }
}

/// The shared implementation of `demote-cluster` and `promote-cluster`. It changes the `standby_cluster` section and
/// waits until the leader has the target role.
private struct StandbyClusterConversion {
    /// The new `standby_cluster` section, or nil to remove it.
    let newStandbyClusterSection: JSONObject?
    let scope: String
    let skipsConfirmation: Bool

    /// The word stem "promot" or "demot". Messages append "e", "ed" or "ion" to it.
    private var promoteOrDemoteWordStem: String { newStandbyClusterSection == nil ? "promot" : "demot" }
    private var targetRole: MemberRole { newStandbyClusterSection == nil ? .primary : .standbyLeader }

    func run(_ session: ControlSession) async throws(ControlError) {
        let view = try await session.readCluster(scope: scope, group: nil)
        guard let leader = view.leaderName else {
            throw .failed("Cluster has no leader, \(promoteOrDemoteWordStem)ion is not possible")
        }
        if view.cluster.leaderMember?.role == targetRole { throw .failed("Cluster is already in the required state") }
        session.terminal.printLine("Current cluster topology")
        session.showMembers(view)
        let question = "Are you sure you want to \(promoteOrDemoteWordStem)e \(scope) cluster?"
        if !skipsConfirmation {
            try await session.terminal.requireConfirmation(
                question, else: "Aborted cluster \(promoteOrDemoteWordStem)ion")
        }
        try await sendRequest(view, session)
        session.showMembers(try await waitForCompletion(leader, session))
    }

    private func sendRequest(_ view: ClusterView, _ session: ControlSession) async throws(ControlError) {
        let failed = "Failed to \(promoteOrDemoteWordStem)e \(scope) cluster: "
        guard let member = view.cluster.leaderMember else {
            throw .failed(failed + "the leader's REST API address is not in the DCS")
        }
        let answer: HTTPClientResponse
        do throws(HTTPFailure) {
            answer = try await session.send(
                .patch, "config", to: member,
                body: ["standby_cluster": newStandbyClusterSection.map(JSON.object) ?? .null])
        } catch { throw .failed(failed + "\(error)") }
        if answer.status != 200 {
            throw .failed(failed + "/config PATCH status code=\(answer.status), (\(answer.text))")
        }
    }

    /// Reports progress every second until the change is complete.
    private func waitForCompletion(_ oldLeader: MemberName, _ session: ControlSession) async throws(ControlError)
        -> ClusterView
    {
        while true {
            let view = try await session.readCluster(scope: scope, group: nil)
            let leader = view.cluster.isLeaderLockFree ? nil : view.cluster.leaderMember
            let old = view.cluster.member(oldLeader)
            if leader?.role == targetRole, leader?.state == .running,
                newStandbyClusterSection == nil || old?.state == .running
            {
                session.terminal.printLine(
                    "\(LocalTime.timestamp(session.now)) cluster is successfully \(promoteOrDemoteWordStem)ed")
                return view
            }
            var parts = [
                """
                \(LocalTime.timestamp(session.now)) cluster is unlocked: \
                \(view.cluster.isLeaderLockFree ? "True" : "False")
                """,
                "leader role: \(leader?.role?.rawValue ?? "None")",
                "leader state: \(leader?.state?.rawValue ?? "None")",
            ]
            if newStandbyClusterSection != nil, let leader, leader.name != oldLeader, let state = old?.state {
                parts.append("previous leader state: '\(state.rawValue)'")
            }
            session.terminal.printLine(parts.joined(separator: ", "))
            await session.time.sleep(until: session.deadline(.seconds(1)))
        }
    }
}

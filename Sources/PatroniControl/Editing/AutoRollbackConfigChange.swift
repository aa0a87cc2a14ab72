// Implements `edit-config --confirm 5m`, which makes a change that the agents roll back unless the operator confirms
// it.

import ArgumentParser
import PatroniClusterModel
import PatroniConfiguration
import PatroniPorts
import PatroniSupport

/// A duration such as `5m`, `90s`, `1h`, or a number of seconds.
struct ConfirmationTimeout: ExpressibleByArgument, Sendable, Hashable {
    var duration: Duration

    init?(argument: String) {
        let digits = argument.prefix { $0.isASCII && $0.isNumber }
        let units: [String: Int] = ["": 1, "s": 1, "m": 60, "min": 60, "h": 3600]
        // Limit the timeout to one day. A longer timeout is probably a typo, and a rollback after that long would be
        // unexpected.
        guard let number = Int(digits), let unit = units[String(argument.dropFirst(digits.count))],
            (1...86400).contains(number.multipliedReportingOverflow(by: unit).partialValue), number <= 86400
        else { return nil }
        duration = .seconds(number * unit)
    }
}

struct AutoRollbackConfigChange: Sendable {
    /// The member that will roll back the change.
    struct RollbackExecutingMember: Sendable, Hashable {
        var name: MemberName
        /// How far the member's clock is ahead of this host's clock. The member uses its own clock to decide when an
        /// unconfirmed change is rolled back.
        var clockAheadOfThisHost: Duration

        /// Fails if the member cannot roll back a change, because it is unreachable or runs Patroni or an older agent
        /// version.
        init?(_ answer: WhyReport.Response, at now: WallTime) {
            // Only agent versions that support rollback include `last_failure` in their `/why` response.
            guard answer.responseBody?.object?["last_failure"] != nil, let ahead = answer.memberClockAhead(of: now)
            else {
                return nil
            }
            name = answer.member
            clockAheadOfThisHost = ahead
        }
    }

    private let confirmationTimeout: Duration
    private let rollbackMember: RollbackExecutingMember
    private let rollbackMemberIsLeader: Bool

    init(_ time: ConfirmationTimeout, by rollbackMember: RollbackExecutingMember, rollbackMemberIsLeader: Bool) {
        confirmationTimeout = time.duration
        self.rollbackMember = rollbackMember
        self.rollbackMemberIsLeader = rollbackMemberIsLeader
    }

    /// Selects a member that supports rollback, and throws if there is none.
    init(_ time: ConfirmationTimeout, _ view: ClusterView, _ session: ControlSession) async throws(ControlError) {
        for member in view.membersWithAPILeaderFirst {
            guard
                let rollbackMember = RollbackExecutingMember(
                    await session.fetchWhyResponse(from: member), at: session.now)
            else { continue }
            self.init(time, by: rollbackMember, rollbackMemberIsLeader: member.name == view.cluster.leaderName)
            return
        }
        throw .failed(
            """
            could not change the configuration: no reachable member supports automatic rollback (--confirm)
            HINT: At least one member must run a current version of patroni-swift. Patroni and older versions do \
            not roll back changes.
            """
        )
    }

    /// Returns the edited dynamic configuration `values` with a rollback record added. The agents use the record to
    /// restore `old` if the operator does not confirm the change in time.
    func addingRollbackRecord(to values: JSONObject, previous old: JSONObject, now: WallTime) throws(ControlError)
        -> JSONObject
    {
        if let waiting = UnconfirmedConfigurationChange(in: old) {
            throw .failed(
                """
                could not change the configuration while an earlier change is unconfirmed: \(waiting.summary)
                HINT: First run "patronictl edit-config" with --confirmed to keep that change, or with --undo to \
                roll it back.
                """
            )
        }
        return UnconfirmedConfigurationChange(
            from: old, to: values, confirmationDeadline: now + rollbackMember.clockAheadOfThisHost + confirmationTimeout
        ).added(
            to: values)
    }

    func rollbackNotice(forWritten written: JSONObject, clusterName cluster: String?) -> String {
        guard let change = UnconfirmedConfigurationChange(in: written) else { return "" }
        let command = (["patronictl edit-config --confirmed"] + [cluster].compactMap(\.self)).joined(separator: " ")
        let delay =
            rollbackMemberIsLeader
            ? .zero
            : UnconfirmedConfigurationChange.replicaRollbackDelay(loopWait: ClusterSettings(dynamic: written).loopWait)
        let time = LocalTime.timestamp(change.confirmationDeadline + delay - rollbackMember.clockAheadOfThisHost)
        let who =
            rollbackMemberIsLeader
            ? "" : " by member \(rollbackMember.name), because the leader is unreachable or does not support rollback"
        return "The change will be rolled back at \(time)\(who). To keep it, run: \(command)"
    }
}

extension UnconfirmedConfigurationChange {
    /// A description such as `the change to ttl will be rolled back unless it is confirmed by 2026-11-21 05:00:00`.
    var summary: String {
        """
        the change to \(settingChanges.names) will be rolled back unless it is confirmed by \
        \(LocalTime.timestamp(confirmationDeadline))
        """
    }
}

extension ControlSession {
    /// Warns the operator if some of the current settings are unconfirmed and might be rolled back.
    func warnAboutUnconfirmedChange(in values: JSONObject) {
        if let waiting = UnconfirmedConfigurationChange(in: values) { terminal.printError("Note: \(waiting.summary)") }
    }

    /// Confirms or rolls back the pending configuration change that was made with `edit-config --confirm`.
    func resolveUnconfirmedChange(of place: ScopeAndGroup, keeping: Bool) async throws(ControlError) {
        for _ in 0..<5 {
            guard let stored = try await readCluster(scope: place.scope, group: place.group).cluster.configuration,
                let change = UnconfirmedConfigurationChange(in: stored.values)
            else {
                throw .failed(
                    """
                    no configuration change is awaiting confirmation (an earlier change might already have been \
                    confirmed or rolled back)
                    """
                )
            }
            let undoing = change.rollback(appliedTo: stored.values)
            let values =
                keeping
                ? UnconfirmedConfigurationChange.removingRollbackRecord(from: stored.values)
                : undoing.restoredConfiguration
            let outcome = await (try dcsClient(scope: place.scope, group: place.group)).writeConfiguration(
                values, ifVersion: stored.version, by: deadline())
            if outcome == .conflict { continue }
            try requireSuccessfulDCSWrite(outcome)
            if keeping {
                terminal.printLine("Confirmed: \(change.settingChanges.names)")
            } else {
                terminal.printLine(
                    undoing.revertedChanges.isEmpty
                        ? "Nothing to roll back" : "Rolled back: \(undoing.revertedChanges.names)")
                if !undoing.supersededChanges.isEmpty {
                    terminal.printLine(
                        """
                        Not rolled back because a later edit changed these settings again: \
                        \(undoing.supersededChanges.names)
                        """)
                }
            }
            return
        }
        throw .failed("Config modification aborted due to concurrent changes")
    }
}

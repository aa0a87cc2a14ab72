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
        // The limit is one day. A longer time is probably a typo, or would roll back a change that everyone has
        // forgotten.
        guard let number = Int(digits), let unit = units[String(argument.dropFirst(digits.count))],
            (1...86400).contains(number.multipliedReportingOverflow(by: unit).partialValue), number <= 86400
        else { return nil }
        duration = .seconds(number * unit)
    }
}

struct ProvisionalChange: Sendable {
    /// The member that will roll back the change.
    struct RollbackMember: Sendable, Hashable {
        var name: MemberName
        /// How far the member's clock is ahead of this host's. The member's clock determines when the deadline passes.
        var clockAhead: Duration

        /// Returns nil if the member is unreachable, or runs Patroni or an older version that never rolls back a
        /// change.
        init?(_ answer: WhyReport.Response, at now: WallTime) {
            // Only agent versions that support rollback include `last_failure` in their `/why` response.
            guard answer.responseBody?.object?["last_failure"] != nil, let ahead = answer.clockAhead(of: now) else {
                return nil
            }
            name = answer.member
            clockAhead = ahead
        }
    }

    private let timeout: Duration
    private let rollbackMember: RollbackMember
    private let isLeader: Bool

    init(_ time: ConfirmationTimeout, by rollbackMember: RollbackMember, isLeader: Bool) {
        timeout = time.duration
        self.rollbackMember = rollbackMember
        self.isLeader = isLeader
    }

    /// Selects a member that supports rollback, and throws if there is none.
    init(_ time: ConfirmationTimeout, _ view: ClusterView, _ session: ControlSession) async throws(ControlError) {
        for member in view.membersWithAPILeaderFirst {
            guard let rollbackMember = RollbackMember(await session.fetchWhy(member), at: session.now) else { continue }
            self.init(time, by: rollbackMember, isLeader: member.name == view.cluster.leaderName)
            return
        }
        throw .failed(
            "Nothing was changed: no member that can undo it answers. --confirm needs one that runs a present version of this"
                + " program: Patroni and older versions would leave the change in force")
    }

    /// Returns the configuration to write: the new values plus the information needed to roll them back.
    func addingRollbackRecord(_ values: JSONObject, over old: JSONObject, _ now: WallTime) throws(ControlError)
        -> JSONObject
    {
        if let waiting = UnconfirmedChange(in: old) {
            throw .failed(
                "Nothing was changed: \(waiting.summary). Keep it (--confirmed) or undo it (--undo) before the next one"
            )
        }
        return UnconfirmedChange(from: old, to: values, deadline: now + rollbackMember.clockAhead + timeout).added(
            to: values)
    }

    func rollbackNotice(_ written: JSONObject, _ cluster: String?) -> String {
        guard let change = UnconfirmedChange(in: written) else { return "" }
        let command = (["patronictl edit-config --confirmed"] + [cluster].compactMap(\.self)).joined(separator: " ")
        let delay =
            isLeader
            ? .zero : UnconfirmedChange.replicaRollbackDelay(loopWait: ClusterSettings(dynamic: written).loopWait)
        let time = LocalTime.timestamp(change.deadline + delay - rollbackMember.clockAhead)
        let who =
            isLeader
            ? "" : " by \(rollbackMember.name) (the leader runs Patroni or an older version, or doesn't answer)"
        return "It is undone at \(time)\(who), unless you keep it: \(command)"
    }
}

extension UnconfirmedChange {
    /// A description such as `a change of ttl waits to be confirmed until 2026-11-21 05:00:00`.
    var summary: String {
        "a change of \(settingChanges.names) waits to be confirmed until \(LocalTime.timestamp(deadline))"
    }
}

extension ControlSession {
    /// Warns the operator if some of the current settings are unconfirmed and might be rolled back.
    func warnAboutUnconfirmedChange(in values: JSONObject) {
        if let waiting = UnconfirmedChange(in: values) { terminal.printError("Note: \(waiting.summary)") }
    }

    /// Confirms or rolls back the unconfirmed change.
    func resolveUnconfirmedChange(of place: ClusterAddress, keeping: Bool) async throws(ControlError) {
        for _ in 0..<5 {
            guard let stored = try await cluster(place.scope, place.group).cluster.configuration,
                let change = UnconfirmedChange(in: stored.values)
            else {
                throw .failed("No change waits to be confirmed: it was kept or undone already, or its time is over")
            }
            let undoing = change.undo(in: stored.values)
            let values = keeping ? UnconfirmedChange.confirmed(in: stored.values) : undoing.values
            let outcome = await (try dcs(place.scope, place.group)).writeConfiguration(
                values, ifVersion: stored.version, by: deadline())
            if outcome == .conflict { continue }
            try requireWritten(outcome)
            if keeping {
                terminal.echo("Confirmed: \(change.settingChanges.names)")
            } else {
                terminal.echo(undoing.undone.isEmpty ? "Nothing was left to undo" : "Undone: \(undoing.undone.names)")
                if !undoing.kept.isEmpty {
                    terminal.echo("Changed again since, so left as it is: \(undoing.kept.names)")
                }
            }
            return
        }
        throw .failed("Config modification aborted due to concurrent changes")
    }
}

// The `restart` command, which restarts PostgreSQL on selected members immediately or at a scheduled time (CTL-035 to
// CTL-041).

import ArgumentParser
import PatroniClusterModel
import PatroniConfiguration
import PatroniHTTP
import PatroniPlatform
import PatroniSupport

struct RestartCommand: ChangeCommand {
    static let configuration = CommandConfiguration(
        commandName: "restart", abstract: "Restart PostgreSQL on cluster members")

    @ParentCommand var patronictl: Patronictl
    @Argument(help: "Cluster name") var clusterName: String
    @Argument(help: "Member names") var memberNames: [String] = []
    @OptionGroup var group: GroupOption
    @Option(name: [.customLong("role"), .customShort("r")], help: "Role of the members to restart")
    var role = MemberRoleFilter.any
    @Flag(name: .customLong("any"), help: "Restart only one of the selected members, chosen at random")
    var onlyOne = false
    @Option(
        name: .customLong("scheduled"),
        help: "Schedule the restart for this time, in an unambiguous format such as ISO 8601")
    var scheduled: String?
    @Option(
        name: .customLong("pg-version"),
        help: "Restart only if the PostgreSQL version is lower than this one, such as 17.2")
    var version: String?
    @Flag(name: .customLong("pending"), help: "Restart only members with a pending restart")
    var pending = false
    @Option(
        name: .customLong("timeout"),
        help: """
            Time limit for the restart. A primary that exceeds it can be replaced by a failover. With --rolling, the \
            limit for each restart and for each wait for a healthy cluster (default: 5min)
            """)
    var timeout: String?
    @Flag(
        name: .customLong("rolling"),
        help: "Restart one member at a time in a safe order, and switch over instead of restarting the primary")
    var rolling = false
    @OptionGroup var force: ForceOption

    func validate() throws {
        if rolling, onlyOne || scheduled != nil && scheduled != "now" {
            throw ValidationError("--rolling cannot be combined with --any or --scheduled")
        }
    }

    /// A rolling restart is a cluster operation, which has its own plan and executor.
    func execute(_ session: ControlSession) async throws(ControlError) {
        guard rolling else { return try await planAndApply(session) }
        let view = try await session.readCluster(scope: clusterName, group: group.number)
        try await rollingRestart(of: view).run(session, skipsPrompt: force.isForced)
    }

    func plan(_ session: ControlSession) async throws(ControlError) -> (any ClusterChange)? {
        let view = try await session.readCluster(scope: clusterName, group: group.number)
        let dialogue = Dialogue(session, force)
        var targets = try dialogue.members(of: view, named: memberNames, role: role)
        let schedule = try await dialogue.schedule(from: scheduled) {
            "When should the restart take place (e.g. \($0)) "
        }
        // For a scheduled restart, each member evaluates `--pending` at the scheduled time (CTL-134).
        if pending, schedule == nil { targets = targets.filter(\.pendingRestart) }
        if onlyOne, !targets.isEmpty {
            // The low digits of the clock serve as the random number.
            targets = [targets[Int(session.time.now.nanoseconds.magnitude / 1000) % targets.count]]
        }
        try await confirm(targets, at: schedule, dialogue)
        let versionLimit = try await dialogue.value(
            of: version, orAsk: "Restart if the PostgreSQL version is less than provided (e.g. 9.5.2) ")

        var body: JSONObject = pending ? ["restart_pending": true] : [:]
        if let versionLimit, !versionLimit.isEmpty {
            if let error = Self.validationError(forVersion: versionLimit) { throw .failed(error) }
            body["postgres_version"] = .string(versionLimit)
        }
        if schedule != nil, view.settings.isPaused { throw .failed("Can't schedule restart in the paused state") }
        body["schedule"] = schedule.map { .string($0.iso8601Text) }
        body["timeout"] = timeout.map(JSON.string)
        let request = MemberRequest(method: .post, endpoint: "restart", body: body, timeout: .seconds(3600))
        // A member accepts only one scheduled restart, so `--force` cancels an existing one first (CTL-039).
        let replacesSchedule = schedule != nil && force.isForced
        return MemberAction(recipients: targets) { member in
            .send(replacesSchedule && member.scheduledRestart != nil ? .cancelRestart : request)
        } next: { reply in
            if reply.request.method == .post { return .report(Self.resultLine(for: reply)) }
            if reply.isRefusal { session.terminal.printLine(reply.failureLine(for: "flush scheduled restart")) }
            return .send(request)
        }
    }

    private static func resultLine(for reply: Reply) -> String {
        switch reply.status {
        case 200: "Success: restart on member \(reply.member.name)"
        case 202: "Success: restart scheduled on member \(reply.member.name)"
        case 409: "Failed: another restart is already scheduled on member \(reply.member.name)"
        default: reply.resultLine(for: "restart")
        }
    }

    /// Returns why `text` is not a PostgreSQL version, or nil if it is one. Versions before 10 have three parts.
    static func validationError(forVersion text: String) -> String? {
        let parts = text.split(separator: ".", omittingEmptySubsequences: false)
        let numbers = parts.compactMap { Int($0) }
        if numbers.count < parts.count { return "Invalid PostgreSQL version: \(text)" }
        if numbers.count == 3 || numbers.count == 2 && numbers[0] >= 10 { return nil }
        return "Invalid PostgreSQL version format: X.Y or X.Y.Z is accepted: \(text)"
    }

    private func confirm(_ targets: [Member], at schedule: ScheduledTime?, _ dialogue: Dialogue)
        async throws(ControlError)
    {
        guard let schedule else { return try await dialogue.confirm("restart", of: targets) }
        let question =
            pending
            ? """
            The nodes needing a restart will be identified at the scheduled time, and might be different from the \
            ones showing pending restart right now. Is this fine?
            """
            : "Are you sure you want to schedule restart of members \(targets.nameList) at \(schedule.displayText)?"
        try await dialogue.confirm(question, else: "Aborted scheduled restart")
    }

    private func rollingRestart(of view: ClusterView) throws(ControlError) -> RollingRestart {
        if view.isCitus, group.number == nil { throw .failed(GroupOption.missingGroupMessage) }
        if view.cluster.members.isEmpty { throw .failed("cluster \"\(clusterName)\" has no members") }
        var selection = RestartSelection(names: memberNames.map { MemberName($0) }, role: role, isPendingOnly: pending)
        if let version, !version.isEmpty {
            let parts = version.split(separator: ".", omittingEmptySubsequences: false).map { UInt8($0) }
            guard parts.count == 2, let major = parts[0], let minor = parts[1] else {
                throw .failed("invalid PostgreSQL version \"\(version)\": expected a version such as 17.2")
            }
            selection.minimumVersion = Int(major) * 10000 + Int(minor)
        }
        var restart = RollingRestart(scope: clusterName, group: group.number, selection: selection)
        if let timeout {
            guard let seconds = SettingNumberParser.integer(.string(timeout), unit: "s"),
                (1...604_800).contains(seconds)
            else { throw .failed("invalid timeout \"\(timeout)\": expected a duration between 1s and 7d") }
            restart.timeout = .seconds(seconds)
        }
        return restart
    }
}

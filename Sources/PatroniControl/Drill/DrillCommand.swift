// The `drill` command, which triggers a failover or switchover and reports its downtime and data loss. Patroni has no
// such command.

import ArgumentParser
import PatroniAssessment
import PatroniClusterModel
import PatroniDiagnostics
import PatroniPlatform
import PatroniPostgres
import PatroniSupport
import SystemPackage

enum DrillKind: String, CaseIterable, ExpressibleByArgument, Sendable {
    case failover, switchover

    var title: String { self == .failover ? "Failover" : "Switchover" }

    func whatIfEvent(leader: MemberName) -> WhatIf { self == .failover ? .hostFailure(leader) : .switchover(to: nil) }
}

struct DrillCommand: ControlCommand {
    static let configuration = CommandConfiguration(
        commandName: "drill", abstract: "Run a test failover or switchover and measure downtime and data loss",
        discussion: """
            A failover drill simulates a crash: it kills PostgreSQL on the leader, and the leader's agent stops \
            responding until another member is the leader. A switchover drill performs a normal switchover. During \
            the drill, a test client writes to a table that is dropped afterwards. The drill runs only if \
            "patronictl ready" succeeds.

            Exit status: 0 if the results are within the "what-if" forecast, 1 if they are worse or the drill was \
            rejected, 3 if readiness could not be determined.
            """)

    @ParentCommand var patronictl: Patronictl
    @Argument(help: "Type of drill")
    var kind: DrillKind
    @Argument var clusterName: String?
    @OptionGroup var group: GroupOption
    @Option(name: .customLong("at"), help: "Start time, such as 03:30 (default: now)")
    var hour: String?
    @OptionGroup var allowed: FailureBudgetOptions
    @Option(
        name: .customLong("dsn"),
        help:
            """
            Connection string for the test client, such as the one that your applications use (default: connect \
            directly to the members)
            """
    )
    var dsn: String?
    @Option(name: [.customLong("username"), .customShort("U")], help: "Database user name")
    var username: String?
    @Option(name: .customLong("dbname"), help: "Database in which to create the test table")
    var dbname: String?
    @Flag(name: .customLong("password"), help: "Force password prompt")
    var password = false
    @Option(name: [.customLong("format"), .customShort("f")], help: "Report format (\"pretty\" produces Markdown)")
    var format = OutputFormat.pretty
    @Option(name: .customLong("report"), help: "Also write the report to this file")
    var report: String?
    @OptionGroup var force: ForceOption

    func execute(_ session: ControlSession) async throws(ControlError) {
        let scope = try session.resolveScope(clusterName)
        let schedule = try LocalTime.parseSchedule(hour, now: session.now)
        if let schedule, schedule.time < session.now {
            throw .failed("cannot schedule a drill in the past: \(schedule.displayText)")
        }
        let login = try await session.databaseCredentials(
            user: username, database: dbname, promptsForPassword: password)
        let (forecast, _) = try await forecastDrill(scope, session)
        for line in forecast.lines { session.terminal.printError(line) }
        let when = schedule.map { " at \($0.displayText)" } ?? " now"
        let question = "Are you sure you want to run a \(kind.rawValue) drill on cluster \(scope)\(when)?"
        if !force.isForced { try await session.terminal.requireConfirmation(question, else: "Aborted drill") }
        if let schedule { await session.time.sleep(until: session.time.now + (schedule.time - session.now)) }
        // The cluster might have changed while the command was waiting.
        let (last, live) = try await forecastDrill(scope, session)
        let result = try await Drill(
            kind: kind, address: ScopeAndGroup(scope: scope, group: session.resolveCitusGroup(group)), forecast: last,
            connectionString: connectionString(live.cluster, login), session: session
        ).run(live.cluster)
        session.show(result.markdownLines, result.json, format)
        if let report { try await save(result, to: FilePath(report)) }
        if !result.resultsWorseThanForecast.isEmpty { throw .exitWithoutMessage(1) }
    }

    /// Forecasts the result of the drill. Throws if the expected downtime or data loss exceeds the allowed limits or is
    /// unknown.
    private func forecastDrill(_ scope: String, _ session: ControlSession) async throws(ControlError) -> (
        Forecast, LiveCluster
    ) {
        // A drill affects only the leader, not its node.
        let live = try await session.fetchLiveCluster(scope: scope, group: session.resolveCitusGroup(group))
            .ignoringSharedNodes
        let readiness = FailureReadiness(live, allowed.budget, includesSites: false)
        guard readiness.verdict == .ready, let leader = live.leader else {
            for line in readiness.lines { session.terminal.printError(line) }
            session.terminal.printError("Drill not started: the cluster did not pass the \"patronictl ready\" check.")
            throw .exitWithoutMessage(readiness.verdict == .unknown ? ReadyCommand.unknownExitCode : 1)
        }
        return (live.forecast(kind.whatIfEvent(leader: leader)), live)
    }

    private func connectionString(_ cluster: Cluster, _ login: ConnectionString) -> String {
        if let dsn { return dsn }
        let endpoints = cluster.members.compactMap(\.endpoint)
        var target = login
        target["host"] = endpoints.map(\.host).joined(separator: ",")
        target["port"] = endpoints.map { String($0.port) }.joined(separator: ",")
        target["target_session_attrs"] = "read-write"
        target["connect_timeout"] = "2"
        target["tcp_user_timeout"] = "2000"
        target["fallback_application_name"] = "Patroni drill"
        return target.text
    }

    private func save(_ result: DrillReport, to path: FilePath) async throws(ControlError) {
        let text =
            path.fileName.hasSuffix(".json")
            ? JSON.object(result.json).text(.spaceAfterSeparators) : result.markdownLines.joined(separator: "\n")
        do throws(FileError) {
            try await offPool { () throws(FileError) in try AtomicFile.write(path, text + "\n", mode: 0o644) }
        } catch {
            throw .failed("could not save the report: \(error)")
        }
    }
}

// The `restore` command, which returns the cluster to an earlier state. Patroni has no such command.

import ArgumentParser
import PatroniClusterModel
import PatroniDCSCore
import PatroniPlatform
import PatroniPorts
import PatroniSupport

struct RestoreCommand: ControlCommand {
    static let configuration = CommandConfiguration(
        commandName: "restore", abstract: "Restore the cluster to a point in time, or undo a restore",
        discussion: """
            The leader recovers a backup next to the live data while the cluster keeps running, and then switches to \
            the result. Every member keeps its previous data. Progress is stored in the DCS, so the restore \
            continues if this command or an agent is interrupted.
            """)

    @ParentCommand var patronictl: Patronictl
    @Argument(help: .optionalClusterName) var clusterName: String?
    @OptionGroup var group: GroupOption
    @OptionGroup var force: ForceOption
    @Option(
        help: ArgumentHelp(
            """
            A time such as "2026-12-17 03:14:00 CET" or "10 minutes ago", an LSN, xid:ID, the name of a restore point, \
            or "latest"
            """, valueName: "target"))
    var to: String?
    @Option(
        help: ArgumentHelp("Like --to, but without the commit at that time or of that transaction", valueName: "target")
    )
    var before: String?
    @Option(help: ArgumentHelp("Use only this backup, as shown by \"backup list\"", valueName: "label")) var backup:
        String?
    @Flag(help: "Return to the data from before the last restore") var undo = false
    @Option(help: "The timeline that contains the target. With --undo, the timeline to whose end the cluster returns")
    var timeline: UInt32?
    @Flag(help: "Only check the restore and print its plan. Exits with status 1 if the restore is not possible")
    var check = false
    @Flag(
        help: """
            Test the backups: restore into a scratch directory on one member and start the result, without changing \
            the cluster. The default target is "latest". Exits with status 1 on failure
            """)
    var verify = false
    @Flag(
        help:
            "Like --verify, but keep the result running, isolated from the cluster. Without a target, start the existing copy"
    )
    var copy = false
    @Flag(help: "Stop and delete the copy") var deleteCopy = false
    @Flag(name: .customLong("continue"), help: "Monitor the restore in progress") var resumes = false
    @Flag(help: "Cancel the restore. Not possible after the switch to the restored data") var abort = false
    @Flag(help: "List the previous data that the members have kept") var listPrevious = false
    @Flag(help: "Delete the previous data. The restores can then no longer be undone") var deletePrevious = false
    @Option(help: "With --verify, --copy, --delete-copy, --list-previous or --delete-previous: only this member")
    var member: String?

    private var hasTarget: Bool { to != nil || before != nil }
    private var usesOneMember: Bool { verify || copy }

    func validate() throws {
        let modes = [hasTarget || usesOneMember, deleteCopy, undo, resumes, abort, listPrevious, deletePrevious]
        guard modes.count(where: \.self) == 1, to == nil || before == nil, !(verify && copy) else {
            throw ValidationError(
                """
                specify exactly one of --to, --before, --verify, --copy, --delete-copy, --undo, --continue, --abort, \
                --list-previous and --delete-previous
                """)
        }
        if check, usesOneMember { throw ValidationError("--check cannot be used with --verify or --copy") }
        if check || timeline != nil, !hasTarget, !undo, !usesOneMember {
            throw ValidationError("--check and --timeline require --to or --undo")
        }
        if backup != nil, !hasTarget, !usesOneMember {
            throw ValidationError("--backup requires a target, --verify or --copy")
        }
        if timeline == 0 { throw ValidationError("invalid timeline 0: expected a positive number") }
        if member != nil, !usesOneMember, !deleteCopy, !listPrevious, !deletePrevious {
            throw ValidationError(
                "--member requires --verify, --copy, --delete-copy, --list-previous or --delete-previous")
        }
    }

    func execute(_ session: ControlSession) async throws(ControlError) {
        let (input, onTimeline) = (try await parseTarget(session), timeline.map { Timeline($0) })
        let view = try await session.readCluster(
            scope: try session.resolveScope(clusterName), group: session.resolveCitusGroup(group))
        if usesOneMember || deleteCopy {
            if let notice = input?.notice { session.terminal.printLine(notice) }
            let request = RestoreRequest(to: input?.target ?? .latest, on: onTimeline, from: backup)
            let verification = RestoreVerification(
                request: hasTarget || timeline != nil || backup != nil ? request : nil, keepsCopy: copy,
                memberName: member)
            if deleteCopy { return try await verification.deleteCopies(in: view, skipsPrompt: force.isForced, session) }
            return try await verification.run(in: view, session)
        }
        if listPrevious || deletePrevious {
            let previous = try PreviousDataCommand(view, member: member, session)
            return listPrevious ? try await previous.list() : try await previous.delete(skipsPrompt: force.isForced)
        }
        let monitor = try ReplacementMonitor<ClusterRestore>(view, session)
        let last = view.cluster.currentRestore
        if view.cluster.unreadablePlanKey != nil, let obstacle = view.cluster.obstacle(toStarting: .restore) {
            throw .failed(obstacle.multilineText)
        }
        if abort { return try await monitor.cancel() }
        if resumes {
            guard let last else { throw .failed("there is no restore to continue") }
            return try await monitor.printProgressUntilFinished(last)
        }
        if let last, last.isInProgress, !check, last.request.target == input?.target,
            onTimeline == nil || onTimeline == last.request.timeline
        {
            return try await monitor.printProgressUntilFinished(last)
        }
        let request =
            if let input { RestoreRequest(to: input.target, on: onTimeline, from: backup) } else {
                try Self.undoRequest(toEndOf: onTimeline, after: last)
            }
        if let notice = input?.notice { session.terminal.printLine(notice) }
        try await start(request, view, monitor, session)
    }

    private func start(
        _ request: RestoreRequest, _ view: ClusterView, _ monitor: ReplacementMonitor<ClusterRestore>,
        _ session: ControlSession
    ) async throws(ControlError) {
        session.terminal.printLine("Checking the restore to \(request) on all members. This can take several minutes.")
        var precheck = await ReplacementPrecheck(.restore, view, monitor.operations, session)
        await precheck.checkRestore(request)
        try precheck.printResult(ifPassed: Self.conclusion(of: request))
        guard let identifier = view.cluster.systemIdentifier else { throw .failed("the cluster is not initialized") }
        if check { return }
        if !force.isForced {
            try await session.terminal.requireConfirmation(
                "Are you sure you want to restore cluster \(view.scope) to \(request)?", else: "Aborted restore")
        }
        var plan = ClusterRestore(request, of: identifier, at: session.now, after: view.cluster.restore)
        plan.maximumBytes = precheck.maximumRestoredBytes
        try await monitor.start(plan, after: view.cluster.restore)
    }

    private static func conclusion(of request: RestoreRequest) -> String {
        """
        Ready to restore. All commits \(request.target == nil ? "after the time shown above" : "after the target") will be \
        removed from the cluster, including those made until the switch.
        Writes are unavailable during the switch. Every member keeps its current data, so you can undo this step.
        """
    }

    private func parseTarget(_ session: ControlSession) async throws(ControlError) -> RestoreTargetInput? {
        guard let text = to ?? before else { return nil }
        let input: RestoreTargetInput
        do throws(RestoreTargetError) {
            input = try await offPool {
                [now = session.now, isExclusive = before != nil] () throws(RestoreTargetError) in
                try RestoreTargetInput(text, isExclusive: isExclusive, now: now, zones: .system)
            }
        } catch { throw .failed("\(error)") }
        if input.assumesZone, force.isForced, !check, !usesOneMember {
            throw .failed(
                """
                with --force, the target must include its time zone
                HINT: For this host's time zone, specify --to "\(input.target.text)".
                """)
        }
        return input
    }

    /// Repeating `--undo` must not redo the restore, so an undo is undone only if its timeline is specified.
    static func undoRequest(toEndOf timeline: Timeline?, after plan: ClusterRestore?) throws(ControlError)
        -> RestoreRequest
    {
        guard let switches = plan?.switches, let last = switches.last else {
            throw .failed("there is no restore to undo")
        }
        guard let timeline else {
            if last.request.target != nil { return RestoreRequest(undoing: last) }
            throw .failed(
                """
                the last restore has already been undone
                HINT: To return to the data from before that undo, add --timeline \(last.previousTimeline).
                """)
        }
        guard let restore = switches.last(where: { $0.previousTimeline == timeline }) else {
            let known = switches.map(\.previousTimeline.description).joinedAsList("or")
            throw .failed(
                "there is no previous data of timeline \(timeline)\nHINT: Specify timeline \(known), as shown by --list-previous."
            )
        }
        return RestoreRequest(undoing: restore)
    }
}

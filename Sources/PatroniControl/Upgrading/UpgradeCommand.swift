// `upgrade`: brings the cluster to a new major version of PostgreSQL. Patroni has no such command.

import ArgumentParser
import PatroniCore
import PatroniPlatform
import PatroniPorts

struct UpgradeCommand: ControlCommand {
    static let configuration = CommandConfiguration(
        commandName: "upgrade", abstract: "Bring the cluster to a new major version of PostgreSQL",
        discussion: """
            Looks at all members first, and begins only if nothing is in the way. The members do it by a plan in the store, and go on when \
            this command or one of them is interrupted. Until the new version takes writes, a failure leaves the old one as it was.
            """)

    @ParentCommand var patronictl: Patronictl
    @Argument(help: "The new major version, such as 17")
    var version: Int?
    @Argument var clusterName: String?
    @OptionGroup var group: GroupOption
    @OptionGroup var force: ForceOption
    @Flag(help: "Only look whether it would work; 1: something is in the way")
    var check = false
    @Flag(name: .customLong("continue"), help: "Watch the upgrade that is under way, or try one that has failed again")
    var goesOn = false
    @Flag(help: "Go back to the old version, while it is still possible")
    var abort = false
    @Option(help: "Folder of the new version's programs on all members; default: where packages have them")
    var binDir: String?

    mutating func validate() throws {
        if [check, goesOn, abort].count(where: \.self) > 1 {
            throw ValidationError("--check, --continue and --abort exclude each other")
        }
        if version == nil, !goesOn, !abort { throw ValidationError("name the new major version, such as 17") }
        if let version, !(10...999).contains(version) {
            throw ValidationError("the version is a whole number such as 17")
        }
        if binDir?.hasPrefix("/") == false { throw ValidationError("--bin-dir needs a whole path") }
    }

    func execute(_ session: ControlSession) async throws(ControlError) {
        let view = try await session.cluster(try session.scope(clusterName), session.group(group))
        let watch = UpgradeWatch(store: try session.store(view.scope, view.part.group), session: session)
        let last = try await watch.plan()
        if abort { return try await callOff(last, watch, session) }
        if goesOn {
            guard let last else { throw .failed("there has been no upgrade") }
            if last.isUnderway { return try await watch.follow(last) }
            if last.step == .done { return session.terminal.echo("Upgrade to PostgreSQL \(last.version): done") }
        } else if let last, last.isUnderway, !check {
            throw .failed("the upgrade to PostgreSQL \(last.version) is under way: --continue watches it")
        }
        guard let version = version ?? last?.version else { throw .failed("name the new major version, such as 17") }
        let question = UpgradeQuestion(version: version, programs: binDir ?? (goesOn ? last?.programs : nil))
        let found = await UpgradeCheck(view, question, session)
        for line in found.lines { session.terminal.echo(line) }
        if !found.isPossible { throw .answered(1) }
        if check { return }
        if !force.isForced {
            try await session.terminal.require(
                "Are you sure you want to bring \(view.scope) to PostgreSQL \(version)? There is no way back afterwards",
                else: "Aborted upgrade")
        }
        let plan = MajorUpgrade(question)
        try await watch.write(plan, over: last)
        try await watch.follow(plan)
    }

    private func callOff(
        _ plan: MajorUpgrade?, _ watch: UpgradeWatch, _ session: ControlSession
    ) async throws(ControlError) {
        guard let plan, plan.isUnderway else { throw .failed("no upgrade is under way") }
        if plan.isOpen {
            throw .failed(
                "PostgreSQL \(plan.version) has taken over, and may have taken writes: there is no way back any more")
        }
        try await watch.write(plan.at(.cancelled), over: plan)
        session.terminal.echo("The upgrade is called off: the old version goes on as soon as pg_upgrade has ended")
    }
}

/// The plan in the store, and what becomes of it.
struct UpgradeWatch {
    let store: any ConfigurationStore
    let session: ControlSession

    func plan() async throws(ControlError) -> MajorUpgrade? {
        do throws(StoreFailure) { return try await store.readNewest(by: session.deadline()).upgrade } catch {
            throw .failed(error.explanation)
        }
    }

    func write(_ plan: MajorUpgrade, over last: MajorUpgrade?) async throws(ControlError) {
        switch await store.writeUpgrade(plan, over: last, by: session.deadline()) {
        case .written: return
        case .conflict: throw .failed("the upgrade has just got on: look again with --continue")
        case .unknown(let failure): throw .failed("the plan could not be written: \(failure.explanation)")
        }
    }

    /// Tells each step until the end. Interrupting this interrupts nothing but the telling.
    func follow(_ first: MajorUpgrade) async throws(ControlError) {
        session.terminal.echo("The members do it from here on, also without this command (--continue watches again)")
        var (told, away): (String?, Moment?) = (nil, nil)
        while true {
            // The store may be away for a while.
            if let plan = try? await plan() {
                if plan.text != told { session.terminal.echo("\(LocalTime.clock(session.now))  \(plan.text)") }
                told = plan.text
                if plan.isAway { away = away ?? session.time.now }
                if let since = away, !plan.isAway {
                    session.terminal.echo("Writes were away for \((session.time.now - since).wholeSeconds + 1) s")
                    away = nil
                }
                if plan.step == .failed || plan.step == .cancelled {
                    throw .failed("the cluster keeps its old version")
                }
                if plan.step == .done {
                    return session.terminal.echo(
                        "The cluster has PostgreSQL \(plan.version). patronictl list shows the replicas' copies")
                }
            }
            await session.time.sleep(until: session.deadline(.milliseconds(500)))
        }
    }
}

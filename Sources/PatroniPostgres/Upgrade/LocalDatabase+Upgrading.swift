// The steps of a major upgrade as the agent calls them. The old cluster is intact until `openUpgraded`.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import SystemPackage

/// What the server remembers between the steps.
struct UpgradeState: Sendable {
    /// A rehearsal or the preparation is running.
    var isBusy = false
    var rehearsed: (question: UpgradeQuestion, settings: PostgresSettings, at: Moment)?
    var prepared: Conversion?
    /// A complete new cluster that has not replaced the data directory yet.
    var converted: SystemIdentifier?
    /// Why the last attempt to finish or withdraw it failed.
    var failure: String?
    /// Whether the old data might hold commits that no other member has; nil until that has been checked.
    var hasUnreplicatedCommits: Bool?
    var hasRetiredCopy = false

    /// `patronictl upgrade` has just run the rehearsal, so the leader does not repeat it within this time.
    static let rehearsalValidity: Duration = .seconds(120)

    /// Why neither directory can be used at the moment.
    var obstruction: String? { converted.map { _ in failure ?? "a major upgrade is being completed" } }
}

extension LocalDatabase {
    private func upgradeLayout() async -> UpgradeLayout {
        await offPool { [data = settings.dataDirectory] in UpgradeLayout(dataDirectory: data) }
    }

    private func upgradeSubject(_ question: UpgradeQuestion, by deadline: Moment) async throws(JobFailure)
        -> UpgradeSubject
    {
        let facts = try await UpgradeFacts.read(upgradeLogin, by: deadline, time: time)
        guard facts.version < question.version else {
            throw JobFailure("this member is running PostgreSQL \(facts.version) already")
        }
        return UpgradeSubject(
            configuration: MemberConfiguration(server: try await server(), layout: await upgradeLayout()), facts: facts,
            oldPrograms: await programs.located(),
            newPrograms: try await programs.target(of: question, from: facts.version, by: deadline),
            newVersion: question.version, time: time)
    }

    private var upgradeLogin: ConnectionString { reaching.localConnection(.patroni, statementTimeout: false) }

    /// Rehearsals use the same directories, and one continues after its client has disconnected.
    private func beginRehearsal(by deadline: Moment) async throws(JobFailure) {
        while upgrade.isBusy {
            if Task.isCancelled || time.now >= deadline { throw JobFailure("another rehearsal is still running") }
            await time.sleep(until: time.now + .milliseconds(200))
        }
        upgrade.isBusy = true
    }

    // MARK: the primary

    package func checkUpgrade(_ question: UpgradeQuestion, by deadline: Moment) async -> UpgradeReport {
        do throws(JobFailure) { try await beginRehearsal(by: deadline) } catch {
            return UpgradeReport([UpgradeFinding(.obstacle, error.explanation)])
        }
        defer { upgrade.isBusy = false }
        if upgrade.prepared != nil {
            return UpgradeReport([UpgradeFinding(.obstacle, "an upgrade is running on this member")])
        }
        upgrade.rehearsed = nil
        var report = UpgradeReport()
        let rehearsedSettings = settings
        do throws(JobFailure) {
            let subject = try await upgradeSubject(question, by: deadline)
            (report.oldVersion, report.receivers) = (subject.facts.version, subject.facts.receivers)
            report.programs = subject.newPrograms.binDirectory
            report.note(.fine, "PostgreSQL \(question.version) is in \(subject.newPrograms.binDirectory)")
            try await subject.checkPreconditions(&report, by: deadline)
            if report.isPossible {
                try await Rehearsal(subject: subject, login: upgradeLogin).run(&report, by: deadline)
            }
            if report.isPossible, subject.facts.isPrimary {
                upgrade.rehearsed = (question, rehearsedSettings, time.now)
            }
        } catch { report.note(.obstacle, error.explanation) }
        return report
    }

    package func prepareUpgrade(
        _ question: UpgradeQuestion, lastTimeline: Timeline?, by deadline: Moment
    ) async throws(JobFailure) {
        try await beginRehearsal(by: deadline)
        let last = upgrade.rehearsed.take()
        defer { upgrade.isBusy = false }
        let subject = try await upgradeSubject(question, by: deadline)
        try await subject.configuration.layout.withdraw(time: time)
        var report = UpgradeReport()
        try await subject.checkPreconditions(&report, by: deadline)
        let isRehearsed = last.map {
            $0.question == question && $0.settings == settings && time.now - $0.at < UpgradeState.rehearsalValidity
        }
        if report.isPossible, isRehearsed != true {
            try await Rehearsal(subject: subject, login: upgradeLogin).run(&report, by: deadline)
        }
        if let obstacle = report.firstObstacle { throw JobFailure(obstacle) }
        upgrade.prepared = try await Conversion(
            subject, in: subject.configuration.layout, lastTimeline: lastTimeline, by: deadline)
    }

    package func convertCluster(by deadline: Moment) async throws(JobFailure) -> ConversionResult {
        guard let conversion = upgrade.prepared else { throw JobFailure("the upgrade has not been prepared") }
        guard conversion.subject.configuration.server.settings == settings else {
            throw JobFailure("the PostgreSQL configuration has changed since the rehearsal")
        }
        if let refusal = Permission.current.refusal(at: time.now) { throw JobFailure(refusal) }
        // The servers that pg_upgrade starts must not be taken for this member's.
        isLaunching = true
        defer { isLaunching = false }
        var result: ConversionResult
        do throws(JobFailure) { result = try await conversion.run(by: deadline).result } catch {
            // An interrupted pg_upgrade leaves its server running.
            try? await conversion.layout.withdraw(time: time)
            throw error
        }
        upgrade.converted = result.identifier
        let subject = conversion.subject
        result.advice = conversion.omissions + subject.facts.followUps(conversion.offer) + result.advice
        if let warning = await subject.registrationWarning() { result.advice.append(warning) }
        result.advice.append("pg_upgrade's output and scripts are in \"\(conversion.layout.report)\" on \(name)")
        return result
    }

    package func activateUpgradedCluster() async throws(JobFailure) {
        let (layout, current) = (await upgradeLayout(), programs.binDirectory)
        do throws(JobFailure) {
            let found = try await withFiles { () throws(FileError) -> (ConvertedDatabase, FilePath)? in
                guard let database = ConvertedDatabase.read(in: layout) else { return nil }
                return (database, try database.exchange(in: layout, programs: current))
            }
            forgetVersion()
            guard let (database, old) = found else { return }
            upgrade.hasRetiredCopy = database.disposal == .everything
            switch database.disposal {
            case .everything: log.info("the old data are in \"\(old)\" until an up-to-date replica exists")
            case .tablespaces: log.warning("the old cluster in \"\(old)\" must never be started. You can delete it")
            case nil: log.warning("the old data are kept in \"\(old)\" until you delete them")
            }
        } catch {
            let failure = "could not replace the data directory with the upgraded cluster: \(error)"
            upgrade.failure = failure
            throw JobFailure(failure)
        }
    }

    package func rollBackUpgrade() async throws(JobFailure) {
        // While the old server is running, a look has to keep finding it.
        isLaunching = postmaster?.hasExited != false
        defer { isLaunching = false }
        let layout = await upgradeLayout()
        upgrade.prepared = nil
        do throws(JobFailure) { try await layout.withdraw(time: time) } catch {
            upgrade.failure = "could not withdraw the upgrade: \(error)"
            upgrade.converted = await offPool { ConvertedDatabase.read(in: layout)?.identifier }
            throw error
        }
        if postmaster?.hasExited != false { forgetVersion() }
    }

    package func recoverInterruptedUpgrade() async {
        let layout = await upgradeLayout()
        let (isPresent, converted, retired) = await offPool {
            (
                FileReading.exists(layout.workspace.path.string), ConvertedDatabase.read(in: layout),
                RetiredData.read(in: layout)
            )
        }
        (upgrade.converted, upgrade.hasRetiredCopy) = (converted?.identifier, retired?.disposal == .everything)
        // In the background, because a running primary's lease cannot wait.
        upgrade.isBusy = true
        Task {
            do throws(JobFailure) { try await Rehearsal.remove(layout.rehearsal, time: time) } catch {
                log.warning("could not remove the files of an interrupted rehearsal: \(error)")
            }
            upgrade.isBusy = false
        }
        guard isPresent, converted == nil else { return }
        log.warning("removing the files of an interrupted upgrade")
        do throws(JobFailure) { try await rollBackUpgrade() } catch { log.error("\(error)") }
    }

    /// pg_upgrade migrates no statistics before PostgreSQL 18, and not all of them since.
    package func analyze(by deadline: Moment) async throws(JobFailure) {
        await disposeOfRetiredData(.tablespaces)
        let version = await programs.majorVersion(by: deadline) ?? 0
        var login = upgradeLogin
        var environment = PgUpgrade.environment(version: version)
        (environment["PGPASSWORD"], login["password"], login["options"]) = (login["password"], nil, nil)
        var arguments = ["--all", "--analyze-in-stages", "--maintenance-db=\(login.text(version: version * 10000))"]
        if version >= 18 { arguments.append("--missing-stats-only") }
        do throws(ProgramError) {
            let result = try await programs.run(
                programs.path(.vacuum), arguments, environment: environment, by: deadline)
            if !result.isSuccess { throw ProgramError.notStarted(executable: "vacuumdb", reason: result.complaint) }
        } catch { throw JobFailure(error.description) }
    }

    private func forgetVersion() {
        (serverVersion, knownSettings, recovery) = (nil, nil, nil)
        upgrade = UpgradeState(isBusy: upgrade.isBusy, hasRetiredCopy: upgrade.hasRetiredCopy)
    }

    // MARK: the other members

    package func findBinaries(_ question: UpgradeQuestion, by deadline: Moment) async throws(JobFailure) -> String? {
        // The old binaries might have been removed already.
        let own = await programs.majorVersion(by: deadline) ?? 0
        if own >= question.version { return nil }
        return try await programs.target(of: question, from: own, by: deadline).binDirectory
    }

    package func useBinaries(in folder: String) async throws(JobFailure) {
        let (data, current) = (settings.dataDirectory, programs.binDirectory)
        try await withFiles { () throws(FileError) in try ProgramsNote.write(folder, insteadOf: current, for: data) }
        forgetVersion()
    }

    package func cloneUpgradedCluster(
        from leader: Member, _ plan: MajorUpgrade, deletion: OldDataDeletion
    ) async throws(JobFailure) -> UpgradedCopy {
        guard let address = leader.endpoint.map(ServerAddress.init), let identifier = plan.newIdentifier else {
            throw JobFailure("the address of the leader \"\(leader.name)\" is not known")
        }
        let (server, layout) = (try await server(), await upgradeLayout())
        let replica = ReplicaUpgrade(
            configuration: MemberConfiguration(server: server, layout: layout),
            newPrograms: try await programs.target(
                of: plan.question, from: server.version / 10000, by: time.now + .seconds(60)),
            newVersion: plan.version, isStrictlySynchronous: cluster.isSynchronous && cluster.isSynchronousModeStrict,
            logger: log, time: time)
        try await layout.withdraw(time: time)
        let hasCommits = try await hasUnreplicatedCommits(replica, address, plan)
        let (obstacle, shortage, isDelayed) = try await withFiles { () throws(FileError) in
            (
                layout.obstacles(version: plan.version).first, try ReplicaUpgrade.spaceShortage(in: layout),
                replica.configuration.isDelayedReplica
            )
        }
        let isUnique = hasCommits || isDelayed
        if let reason = obstacle ?? shortage, deletion == .forbidden || deletion == .redundant && isUnique {
            let wait = isUnique ? "" : "wait until another replica has the new cluster, "
            throw JobFailure(
                "not deleting the old data, and cannot keep them beside the new cluster: \(reason). Correct that, "
                    + "\(wait)or run patronictl reinit to delete them")
        }
        if obstacle != nil { return .needsEmptyDirectory }
        let discards = shortage != nil || deletion == .requested
        if let refusal = Permission.current.refusal(at: time.now) { throw JobFailure(refusal) }
        if discards {
            log.warning("deleting the tables of the old cluster before the base backup")
            try await replica.discardOldTables()
        }
        do throws(JobFailure) {
            try await replica.copy(address, expecting: identifier, keepsOldData: isUnique && !discards)
        } catch {
            try? await layout.withdraw(time: time)
            throw error
        }
        upgrade.converted = identifier
        return .staged
    }

    private func hasUnreplicatedCommits(
        _ replica: ReplicaUpgrade, _ leader: ServerAddress, _ plan: MajorUpgrade
    ) async throws(JobFailure) -> Bool {
        if let known = upgrade.hasUnreplicatedCommits { return known }
        var hasCommits = true
        if let last = plan.oldTimeline, let control = try? await reader.read(by: time.now + .seconds(10)) {
            let tail = try await replica.keepUnreplicatedCommits(control, comparedWith: leader, lastTimeline: last)
            hasCommits = tail.map { $0.loss?.isNothing != true || !$0.problems.isEmpty } ?? false
            if let tail, !tail.isWritten { unwrittenLoss = tail }
            if let tail, hasCommits { log.warning("\(tail.sentence); see patronictl lost") }
        } else {
            log.warning("could not determine whether the old data hold unreplicated commits")
        }
        upgrade.hasUnreplicatedCommits = hasCommits
        return hasCommits
    }

    package func deleteRetiredCopy() async {
        guard upgrade.hasRetiredCopy else { return }
        upgrade.hasRetiredCopy = false
        await disposeOfRetiredData(.everything)
    }

    private func disposeOfRetiredData(_ disposal: RetiredData.Disposal) async {
        let layout = await upgradeLayout()
        guard let retired = await offPool({ RetiredData.read(in: layout) }), retired.disposal == disposal else {
            return
        }
        do throws(JobFailure) { try await retired.dispose(in: layout) } catch { return log.warning("\(error)") }
        if disposal == .everything { log.info("deleted the old data in \"\(retired.path)\"") }
    }
}

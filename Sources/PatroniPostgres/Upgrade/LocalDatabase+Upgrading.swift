// A major upgrade of this member's database, step by step. Until `openUpgraded` the old database is whole.

import Glibc
import Logging
import PatroniConfiguration
import PatroniCore
import PatroniPlatform
import PatroniPorts

/// What the first step has made for the next ones.
struct PreparedUpgrade: Sendable {
    var target: NewCluster
    var facts: UpgradeFacts
    var offer: VersionOffer
}

extension LocalDatabase {
    /// While clients still write: an empty database of the new version, and pg_upgrade's opinion of both.
    package func prepareUpgrade(_ question: UpgradeQuestion, by deadline: Moment) async throws(JobFailure) {
        let facts = try await upgradeFacts(by: deadline)
        let target = try await newCluster(question, from: facts.version, "upgrade", by: deadline)
        let data = settings.dataDirectory
        let allowsGroup = await offPool { ((try? FileOwnership.of(data)).flatMap { $0 }?.mode ?? 0) & 0o050 != 0 }
        try await target.create(facts.traits, allowsGroup: allowsGroup, by: deadline)
        let offer = try await target.offer(by: deadline)
        try await pgUpgrade(into: target, facts).run(isTrial: true, by: deadline)
        preparedUpgrade = PreparedUpgrade(target: target, facts: facts, offer: offer)
    }

    /// Fills the new database from the stopped old one. Returns its identifier.
    package func convert(by deadline: Moment) async throws(JobFailure) -> SystemIdentifier {
        guard let prepared = preparedUpgrade else { throw JobFailure("the upgrade has not been prepared") }
        if let refusal = Permission.current.refusal(at: time.now) { throw JobFailure(refusal) }
        // The servers that pg_upgrade starts must not be taken for this member's.
        isLaunching = true
        defer { isLaunching = false }
        let (target, data) = (prepared.target, settings.dataDirectory)
        try await pgUpgrade(into: target, prepared.facts).run(isTrial: false, by: deadline)
        let control: ControlData
        do throws(ControlDataError) {
            control = try await ControlDataReader(dataDirectory: target.data, programs: target.programs, time: time)
                .read(by: deadline)
        } catch { throw JobFailure("\(error)") }
        let converted = ConvertedDatabase(
            identifier: control.systemIdentifier, oldVersion: prepared.facts.version,
            programs: target.programs.binDirectory)
        do throws(FileError) {
            try await offPool { () throws(FileError) in
                try CarriedFiles(old: data, new: target.data, offer: prepared.offer).carry()
                try converted.write(beside: data)
            }
        } catch { throw JobFailure("\(error)") }
        convertedDatabase = control.systemIdentifier
        log.info("pg_upgrade has filled the new database")
        return control.systemIdentifier
    }

    /// The new database takes the old one's place. Safe to repeat. The configuration has to be read again afterwards.
    package func openUpgraded() async throws(JobFailure) {
        let (data, current) = (settings.dataDirectory, programs.binDirectory)
        do throws(FileError) {
            let old = try await offPool { () throws(FileError) -> String? in
                try ConvertedDatabase.read(data)?.takePlace(of: data, programs: current)
            }
            if let old { log.warning("the old database is in \(old): never start it again; delete it when you like") }
        } catch { throw JobFailure("the new database can't take its place: \(error)") }
        forgetVersion()
    }

    /// Removes the new database, and makes the old one fit to start again.
    package func withdrawUpgrade() async throws(JobFailure) {
        isLaunching = true
        defer { isLaunching = false }
        let data = settings.dataDirectory
        let folder = ConvertedDatabase.folder(data)
        try await UpgradeLeftovers(folder: folder, time: time).end()
        do throws(FileError) {
            try await offPool { () throws(FileError) in try ConvertedDatabase.reviveOld(data) }
        } catch { throw JobFailure("the old database can't be started again: \(error)") }
        try await NewCluster(folder: folder, version: nil, programs: programs).remove()
        forgetVersion()
    }

    /// Programs of the version that the cluster has by now, for a copy of its primary. The configuration has to be read again
    /// afterwards.
    package func findPrograms(_ question: UpgradeQuestion, by deadline: Moment) async throws(JobFailure) -> String? {
        guard let own = await programs.majorVersion(by: deadline), own < question.version else { return nil }
        return try await newCluster(question, from: own, "upgrade", by: deadline).programs.binDirectory
    }

    package func usePrograms(in folder: String) async throws(JobFailure) {
        let (data, current) = (settings.dataDirectory, programs.binDirectory)
        do throws(FileError) {
            try await offPool { () throws(FileError) in
                try ProgramsNote.write(folder, insteadOf: current, for: data)
            }
        } catch { throw JobFailure("\(error)") }
        forgetVersion()
    }

    /// pg_upgrade brings no statistics before PostgreSQL 18, and then not all.
    package func analyze(by deadline: Moment) async throws(JobFailure) {
        let login = reaching.localConnection(.patroni, statementTimeout: false)
        var arguments = ["--all", "--analyze-in-stages"]
        for (option, name) in [("--host", "host"), ("--port", "port"), ("--username", "user")] {
            if let value = login[name] { arguments.append("\(option)=\(value)") }
        }
        let version = await programs.majorVersion(by: deadline) ?? 0
        if version >= 18 { arguments.append("--missing-stats-only") }
        var environment = ["PGOPTIONS": SessionParameters(version: version * 10000).options]
        environment["PGPASSWORD"] = login["password"]
        do throws(ProgramError) {
            let result = try await programs.run(
                programs.path(UpgradeProgram.vacuum), arguments, environment: environment, by: deadline)
            if !result.isSuccess { throw ProgramError.notStarted(executable: "vacuumdb", reason: result.complaint) }
        } catch { throw JobFailure(error.description) }
    }

    private func forgetVersion() {
        (serverVersion, knownSettings, preparedUpgrade, recovery, convertedDatabase) = (nil, nil, nil, nil, nil)
    }

    /// Looks whether the last agent was killed during an upgrade. A database that pg_upgrade has finished waits for the store's
    /// word; everything else is withdrawn.
    package func findInterruptedUpgrade() async {
        let data = settings.dataDirectory
        let (isThere, converted) = await offPool {
            (FileReading.exists(ConvertedDatabase.folder(data)), ConvertedDatabase.read(data))
        }
        convertedDatabase = converted?.identifier
        guard isThere, converted == nil else { return }
        log.warning("an upgrade was interrupted; the old database goes on")
        do throws(JobFailure) { try await withdrawUpgrade() } catch { log.error("\(error)") }
    }
}

/// Programs and servers that an upgrade has started, though the agent is gone.
private struct UpgradeLeftovers: Sendable {
    let folder: String
    let time: any TimeSource

    /// Everything that an upgrade starts has a path of its folder among its arguments.
    private func find() async -> [(process: ProcessHandle, isServer: Bool)] {
        await offPool { [folder] in
            ProcessTable.all().compactMap { entry in
                let words = ProcessTable.commandLine(of: entry.pid)
                guard entry.pid != Machine.processID, words.contains(where: { $0.contains(folder + "/") }),
                    let process = ProcessHandle(pid: entry.pid)
                else { return nil }
                return (process, DurableFile.name(of: words[0]) == PostgresProgram.postgres.rawValue)
            }
        }
    }

    func end() async throws(JobFailure) {
        for (process, isServer) in await find() where !isServer { _ = try? process.send(SIGKILL) }
        // A program may have started its server just before.
        for signal in [SIGINT, SIGQUIT] {
            let servers = await find()
            if servers.isEmpty { return }
            for (process, isServer) in servers { _ = try? process.send(isServer ? signal : SIGKILL) }
            for (process, _) in servers { _ = await process.waitForExit(by: time.now + .seconds(10)) }
        }
        if await !find().isEmpty { throw JobFailure("processes of an interrupted upgrade don't end") }
    }
}

// Before data are thrown away: what only this member has is named, and its WAL kept.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniPorts
import PatroniSupport

extension LocalDatabase {
    package func preserveLostWAL(comparedWith leader: Upstream) async {
        switch leader {
        case .member(let member):
            guard let endpoint = member.endpoint else { return }
            await preserveLostWAL(comparedWith: ServerAddress(endpoint), called: member.name.text)
        case .remote(let remote):
            guard let address = ServerAddress(remote) else { return }
            await preserveLostWAL(comparedWith: address, called: "the remote primary")
        case .nobody: return
        }
    }

    /// The server must be stopped.
    func preserveLostWAL(comparedWith leader: ServerAddress, called name: String) async {
        guard let server = try? await server() else { return }
        let rewind = Rewind(server: server, programs: programs, logger: log, time: time)
        switch await rewind.fork(from: leader, by: time.now + .seconds(10)) {
        case .none: log.info("nothing is lost: all that this member has is part of the history of \(name)")
        case .unknown(let why): log.warning("whether transactions are lost is not known: \(why)")
        case .at(let fork):
            let tail = await TailKeeper(server: server, logger: log, time: time).keep(
                fork, names: rewind.source(leader))
            tell(tail)
        }
    }

    /// Whether the stopped server was the primary of timeline 1. A base backup has a primary's control file too.
    func isFirstPrimary(_ server: LocalServer) async -> Bool {
        guard let control = try? await reader.read(by: time.now + .seconds(1)), control.timeline == Timeline(1),
            control.state == .shutDown || control.state == .inProduction
        else { return false }
        return await offPool { !FileReading.exists(server.files.data + "/backup_label") }
    }

    /// The cluster history names the primary of every timeline except the first. Without this record, a restart of that
    /// primary could not be told from a failover whose old primary is missing.
    func recordRestartAsPrimary() async {
        wasFirstPrimary = false
        guard let server = try? await server() else { return }
        await TailKeeper(server: server, logger: log, time: time).recordRestart()
    }

    private func tell(_ tail: LostTail) {
        unwrittenLoss = tail.isWritten ? nil : tail
        guard let loss = tail.loss, !loss.isNothing else {
            if tail.loss == nil { log.warning("\(tail.sentence)") } else { log.info("\(tail.sentence)") }
            return
        }
        let tables = loss.tables.prefix(10).map { "\($0)" }
        let more = loss.tables.count > 10 ? ["and \(loss.tables.count - 10) more tables"] : []
        log.warning("\(tail.sentence). \((tables + more).joined(separator: "; "))")
        if let folder = tail.folder { log.info("their WAL is kept in \(folder); `patronictl lost` tells more") }
        for problem in tail.problems { log.warning("lost transactions: \(problem)") }
    }

    package func losses(by deadline: Moment) async -> [LostTail] {
        await nameTables()
        let (settings, name, wal) = (settings, name, settings.dataDirectory + "/pg_wal")
        let written = await offPool(by: deadline, time: time) { () -> [LostTail] in
            let kept = KeptTails(data: settings.dataDirectory, wal: wal, directory: settings.lostWAL.directory)
            return kept.all().map(\.tail) + kept.unreadable(member: name)
        }
        return [unwrittenLoss].compactMap { $0 } + (written ?? [])
    }

    /// Nothing to do, and no question to the server, where all tables have their names.
    private func nameTables() async {
        guard let postmaster, !postmaster.hasExited, let server = try? await server() else { return }
        await TailKeeper(server: server, logger: log, time: time).nameTables(reaching.localConnection(.patroni))
    }

    /// The response is built in memory, so it is limited to 4 MB. `GET /lost?stream=ID` has no limit.
    package func lostChanges(by deadline: Moment) async -> [LostChanges] {
        var all: [LostChanges] = []
        var budget = 4 << 20
        for tail in await losses(by: deadline) where tail.loss?.isNothing != true {
            var (parser, collector) = (LossEventParser(), LostChangesCollector(tail))
            for await bytes in LossDecoderProcess.stream(tail) {
                for event in parser.parse(bytes) { collector.add(event) }
                budget -= bytes.count
                if budget < collector.overhead || time.now >= deadline { break }
            }
            budget -= collector.overhead
            all.append(collector.finish(interruption: "not all transactions are shown; use a newer patronictl"))
        }
        return all
    }
}

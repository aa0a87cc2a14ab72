// Before data are thrown away: what only this member has is named, and its WAL kept.

import Logging
import PatroniConfiguration
import PatroniCore
import PatroniPlatform
import PatroniPorts

extension LocalDatabase {
    package func keepLoss(comparedWith leader: Upstream) async {
        switch leader {
        case .member(let member):
            guard let endpoint = member.endpoint else { return }
            await keepLoss(comparedWith: ServerAddress(endpoint), called: member.name.text)
        case .remote(let remote):
            guard let address = ServerAddress(remote) else { return }
            await keepLoss(comparedWith: address, called: "the remote primary")
        case .nobody: return
        }
    }

    /// The server must be stopped.
    func keepLoss(comparedWith leader: ServerAddress, called name: String) async {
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
        let (settings, wal) = (settings, settings.dataDirectory + "/pg_wal")
        let written = await offPool(by: deadline, time: time) { () -> [LostTail] in
            KeptTails(data: settings.dataDirectory, wal: wal, directory: settings.lostWAL.directory).all().map(\.tail)
        }
        return [unwrittenLoss].compactMap { $0 } + (written ?? [])
    }

    /// Nothing to do, and no question to the server, where all tables have their names.
    private func nameTables() async {
        guard let postmaster, !postmaster.hasExited, let server = try? await server() else { return }
        await TailKeeper(server: server, logger: log, time: time).nameTables(reaching.localConnection(.patroni))
    }

    package func lostChanges(by deadline: Moment) async -> [LostChanges] {
        let (tails, time) = (await losses(by: deadline), time)
        return await offPool(by: deadline, time: time) { () -> [LostChanges] in
            tails.filter { $0.loss?.isNothing != true }.map { tail in
                let (transactions, problem) = KeptChanges.read(tail, by: deadline - .seconds(1), time: time)
                return LostChanges(tail, transactions, problem: problem)
            }
        } ?? []
    }
}

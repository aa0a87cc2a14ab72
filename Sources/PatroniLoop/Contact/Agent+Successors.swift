// The key `successors`: where commits don't wait, the leader lists the standbys that may take over from it.

import Logging
import PatroniClusterModel
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

extension Agent {
    /// The list as it ought to be: the members that may lead and answer the heartbeats. A standby that falls silent leaves the list
    /// before its promise ends, so the writes go on without it.
    private var wantedSuccessors: TakeoverList {
        guard settings.takeoverKey == .successors, mayBeSealed else { return .noSuccessors }
        let others = knownCluster?.members.filter { $0.name != me && $0.mayLead } ?? []
        let isPrimary = memory.role == .primary && job?.job != .promote
        let names = contact.allowance.successors.promising(among: isPrimary ? others.map(\.name) : [], at: now)
        return TakeoverList(of: me, names, after: settings.takeoverSilence)
    }

    /// Writes the list when it is out of date, beside whatever else goes on. `anew`: also when it isn't, as a new version releases
    /// the standbys that have sealed, and makes a takeover on the old one fail.
    func keepSuccessors(anew: Bool = false) {
        let allowance = contact.allowance.successors
        let list = allowance.list
        guard list.leader != nil || settings.takeoverKey == .successors, isWriting else { return }
        limitWrites(since: lease)
        // A list that has changed hands since the heartbeats carried it, or is gone, may be the work of a successor.
        let isFree = lease.isValid(at: now) && !allowance.isExposed && knownCluster?.successor(of: me, in: list) == nil
        let wanted = wantedSuccessors
        guard list.isLed(by: me) || isFree, anew || wanted != list.with(nil), jobs.begin(.successors) else { return }
        Task {
            let outcome = await write(wanted, over: list, by: now + list.silence / 2)
            jobs.end(.successors)
            if outcome == .conflict { wakeUps.wake(.stored) }
            await wrote(wanted, outcome)
        }
    }

    /// Before a promotion, with the leader key in hand: a standby that has sealed on the former leader's list could still take the
    /// key by it. Nil when none can.
    func endFormerSuccessors(seenIn seen: Cluster?) async -> Promotion.Event? {
        var view = seen
        for _ in 0..<3 {
            guard let list = view?.successors, list.leader != nil else { return nil }
            if list.isLed(by: me), list.standbys.isEmpty, !contact.allowance.successors.isExposed { return nil }
            guard view?.leader?.name == me else { return .somebodyHasLed("the leader key has changed hands") }
            let own = wantedSuccessors
            let outcome = await write(own, over: list, by: storeDeadline())
            await wrote(own, outcome)
            switch outcome {
            case .written: return nil
            case .unknown(let failure): return .storeSilent(failure)
            case .conflict:
                do throws(StoreFailure) { view = try await parts.store.readNewest(by: storeDeadline()) } catch {
                    return .storeSilent(error)
                }
            }
        }
        return .somebodyHasLed("the key successors keeps changing")
    }

    private func write(_ new: TakeoverList, over old: TakeoverList, by deadline: Moment) async -> WriteOutcome {
        let outcome = await parts.store.writeSuccessors(new, ifVersion: old.version, by: deadline)
        switch outcome {
        case .written(let version):
            if cluster?.successors == old { storeSight.wrote(new.with(version)) }
            guard new.standbys != old.standbys, old.isLed(by: me) else { break }
            let names = new.standbys.map(\.text).joined(separator: ", ")
            log.info(
                names.isEmpty
                    ? "no standby may take over before the lease ends"
                    : "\(names) may take over after a silence of \(new.silence.wholeSeconds) s")
        case .conflict: break
        case .unknown(let failure): log.debug("the key successors could not be written: \(failure)")
        }
        return outcome
    }
}

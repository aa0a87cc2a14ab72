// Sealed failover on a standby: it stops following a silent leader for good, and takes over from it.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

extension Agent {
    /// A seal from before this agent's start still binds this member.
    func recallSeal() async {
        let directory = local.postgres.dataDirectory
        guard let seal = await parts.host.keptSeal(of: me, in: directory) else { return }
        contact.begin(seal)
    }

    /// First the promise, then the disk, then the end of the WAL receiver: the seal counts only when all three are done.
    func seal(_ seal: Seal) async {
        // A heartbeat may have come in since the rules looked.
        guard let list = cluster?.takeoverList(settings), list.stamp == seal.version,
            contact.silence.maySeal(on: list, at: now), contact.silence.leader == seal.leader
        else { return }
        if contact.seal == seal, contact.sealedAt != nil { return }
        contact.begin(seal)
        let directory = local.postgres.dataDirectory
        let deadline = now + .seconds(1)
        if let problem = await parts.host.keep(seal, of: me, in: directory, by: deadline, time: parts.time) {
            return log.error("the seal could not be kept, so it doesn't count: \(problem)")
        }
        do throws(JobFailure) { try await parts.server.replication.stopReceiver(by: now + .seconds(1)) } catch {
            return log.error("the WAL receiver could not be ended, so the seal doesn't count: \(error)")
        }
        contact.sealed(at: now)
    }

    /// What a takeover writes together with the leader key, and the version that it replaces.
    enum Takeover {
        /// `old`: the members of `/sync` that have sealed.
        case sync(SyncState, old: SyncState, version: KeyVersion)
        case successors(TakeoverList, leader: MemberName, version: KeyVersion)

        var text: String {
            switch self {
            case .sync(let state, _, _): state.json.text()
            case .successors(let list, _, _): list.json.text()
            }
        }

        func send(to store: any ConfigurationStore, by deadline: Moment) async -> LeaderKeyAnswer {
            switch self {
            case .sync(let state, _, let version): await store.takeOver(state, ifVersion: version, by: deadline)
            case .successors(let list, let leader, let version):
                await store.succeed(leader, writing: list, ifVersion: version, by: deadline)
            }
        }
    }

    var takeover: Takeover? {
        guard let cluster, let version = cluster.takeoverList(settings).version else { return nil }
        if settings.takeoverKey == .successors {
            let own = TakeoverList(of: me, [], after: settings.takeoverSilence)
            return cluster.leader.map { .successors(own, leader: $0.name, version: version) }
        }
        if cluster.sync.leader?.matches(me) == true {
            return .sync(cluster.sync.unversioned, old: cluster.sync, version: version)
        }
        let old = cluster.syncOfSealed(and: me).promised(synchronous.steps.isReady)
        let terms = Promotion.Terms(me: me, settings: settings, sync: old, canWaitForAny: true)
        return .sync(terms.nextSync, old: old, version: version)
    }

    func tookOver(_ takeover: Takeover) {
        contact.countTakeover()
        switch takeover {
        case .sync(let state, let old, _):
            lease.tookOver(state, from: old)
            storeSight.wrote(state, version: state.version)
            contact.allowance.wrote(TakeoverList(state), .written(nil), answered: now)
        case .successors(let list, _, _):
            storeSight.wrote(list)
            contact.allowance.wrote(list, .written(nil), answered: now)
        }
        stayInTouch()
    }

    // MARK: what others and the rules are told

    /// The WAL position counts only from a look that began after the receiver had ended.
    private var isSealed: Bool { contact.sealedAt.map { $0 <= serverSight.lookedAt } ?? false }

    var sealingView: SealingView {
        var view = SealingView()
        view.missed = contact.silence.missed(at: now)
        view.isMissedByAll = contact.silence.isMissedByAll(at: now)
        view.maySeal = cluster.map { contact.silence.maySeal(on: $0.takeoverList(settings), at: now) } ?? false
        view.seal = contact.seal
        view.isSealed = isSealed
        view.isHeard = contact.allowance.isHeard(at: now)
        view.isReplaced = contact.allowance.isReplaced(me)
        view.successor = contact.allowance.successors.isReplaced(me) ? contact.allowance.successors.list.leader : nil
        return view
    }

    /// Published also where sealed failover is switched off: there, too, voters leave a silent leader before they are counted.
    /// PostgreSQL before 13 would have to be restarted for it.
    var sealingNotice: SealingNotice? {
        guard settings.isSynchronous || settings.takeoverKey != nil, look.status.running?.version ?? 130_000 >= 130_000
        else { return nil }
        let seal = contact.seal.flatMap { isSealed && cluster.map($0.binds) == true ? $0 : nil }
        return SealingNotice(missed: contact.silence.missed(at: now), sealed: seal?.version)
    }
}

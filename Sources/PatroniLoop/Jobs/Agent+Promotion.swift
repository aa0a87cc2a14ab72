// Promotes this member: `Promotion` in the core says what comes next, this file does it.

import Logging
import PatroniClusterModel
import PatroniDiagnostics
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

extension Agent {
    /// Drives the core's ``Promotion`` to its end.
    func promote() async throws(JobFailure) -> JobOutcome {
        var notes = PromotionRecord(at: now, parts.time.wallTime)
        var promotion = Promotion()
        while true {
            let step = promotion.next()
            if case .finished(let ending) = step {
                record(.promotion(notes))
                switch ending {
                case .succeeded: return .succeeded
                case .postponed(let why):
                    log.warning("Postponing promotion because \(why)")
                    return .cancelled
                case .failed(let why): throw JobFailure(why)
                }
            }
            let began = now
            // The script, the store or the whole machine may have stood still for longer than the lease.
            let refusal = step.needsLease ? Permission.current.refusal(at: began, asPrimary: true) : nil
            let event = if let refusal { Promotion.Event.refused(refusal) } else { await take(step) }
            notes.note(PromotionRecord.Step(step, event, began: began, took: now - began))
            promotion.learn(event)
        }
    }

    private func take(_ step: Promotion.Step) async -> Promotion.Event {
        switch step {
        case .armGuards: return await parts.leaseGuard.obstacle.map { .guardsMissing($0) } ?? .guardsArmed
        case .runScript: return await parts.callbacks.runPrePromote().map { .scriptFailed($0) } ?? .scriptEnded
        case .askStore: return await whoHasLedSince()
        case .writeSync(let state, let version): return await announceInSync(state, ifVersion: version)
        case .setNames(let names): return await setFirstNames(names)
        case .claimTimeline: return await claimTimeline()
        case .promote(let claim): return await promoteServer(claim)
        case .stopServer:
            do throws(JobFailure) {
                try await parts.server.postmaster.stop(.immediate, by: now + Self.immediateLimit)
            } catch {
                log.error("PostgreSQL was not promoted in time, and could not be stopped: \(error)")
                return .serverNotStopped(error.explanation)
            }
            return .serverStopped
        case .releaseKey:
            // A task that was called off must not release the key of a later race.
            if !Permission.current.isCalledOff { await releaseKey(position: nil) }
            return .keyReleased
        case .pause(let span):
            await parts.time.sleep(until: now + span)
            return .paused
        case .finished: return .paused
        }
    }

    /// This machine may have stood still between its view of the store and the key, long enough for another member to win,
    /// promote and die. No other member can lead now that this one holds the key, so the store's answer stays true.
    private func whoHasLedSince() async -> Promotion.Event {
        var view = knownCluster
        if let race = lease.race, race.isDoubtful {
            let read: Cluster
            do throws(StoreFailure) { read = try await parts.store.readNewest(by: storeDeadline()) } catch {
                return .storeSilent(error)
            }
            if let change = race.change(in: read) { return .somebodyHasLed(change) }
            lease.nobodyHasLed()
            view = read
            if let refusal = Permission.current.refusal(at: now, asPrimary: true) { return .refused(refusal) }
        }
        if let obstacle = await endFormerSuccessors(seenIn: view) { return obstacle }
        synchronous.promotionBegins()
        return .nobodyHasLed(
            Promotion.Terms(
                me: me, settings: settings,
                sync: (lease.race?.sync ?? cluster?.sync ?? .none).promised(synchronous.steps.isReady),
                canWaitForAny: look.status.running?.version ?? 0 >= 100_000))
    }

    private func announceInSync(_ state: SyncState, ifVersion version: KeyVersion?) async -> Promotion.Event {
        if lease.race?.taken == state {
            synchronous.steps.learned(.written(nil))
            return .syncWritten(.written(nil), isOurs: true)
        }
        let outcome = await writeSync(state, ifVersion: version)
        // The conflict is with this member's own write, whose answer was lost: the key already says that it leads.
        let isOurs = outcome == .conflict && cluster?.sync.leader == me && cluster?.sync.version != version
        if outcome.isWritten || isOurs { lease.syncIsOurs() }
        return .syncWritten(outcome, isOurs: isOurs)
    }

    private func setFirstNames(_ names: SynchronousNames?) async -> Promotion.Event {
        guard let names else { return await giveNamesBack() ? .namesSet : .namesNotSet("they stay as they were") }
        do throws(JobFailure) {
            // In strict mode the promotion cannot proceed without the names, so a slow server gets more time.
            let timeout = settings.isSynchronousModeStrict ? max(settings.retryTimeout, Self.lookLimit) : Self.lookLimit
            try await parts.server.synchronous.setSynchronousNames(.managed(names.text), by: now + timeout)
        } catch {
            log.error("synchronous_standby_names could not be set: \(error)")
            synchronous.steps.namesWereNotSet()
            // The configuration of a standby that was found running cannot be written until its upstream has been set once.
            if settings.isSynchronousModeStrict { try? await parts.server.replication.follow(.nobody, restart: false) }
            return .namesNotSet(error.explanation)
        }
        synchronous.steps.namesWereSet(names)
        return .namesSet
    }

    /// The store refuses a claim that is based on an older view; then the newest view is read.
    private func claimTimeline() async -> Promotion.Event {
        if let why = await claimUpgrade() { return .timelineNotClaimed(why) }
        var view = cluster
        for _ in 0..<3 {
            let claim = TimelineClaim(
                own: look.status.running?.timeline ?? Timeline(1), in: view,
                wasStandbyCluster: memory.role == .standbyLeader)
            switch await parts.store.claimTimeline(claim.new, after: view?.claimedTimeline, by: storeDeadline()) {
            case .written:
                storeSight.claimed(claim.new)
                return .timelineClaimed(claim)
            case .unknown(let failure): return .timelineNotClaimed("\(failure)")
            case .conflict:
                do throws(StoreFailure) { view = try await parts.store.readNewest(by: storeDeadline()) } catch {
                    return .timelineNotClaimed("\(error)")
                }
            }
        }
        return .timelineNotClaimed("others claim timelines faster")
    }

    private static let noLimit: Duration = .seconds(365 * 86_400)

    private func promoteServer(_ claim: TimelineClaim) async -> Promotion.Event {
        jobs.isPastReturn()
        tellCoordinator(.beforePromote)
        do throws(JobFailure) {
            // PostgreSQL first replays the WAL that it has received. The rules watch that, and know of other candidates.
            try await parts.server.postmaster.promote(claim, by: now + Self.noLimit) { await self.promotionIsTold() }
        } catch {
            // Logged here: the key is released next, which calls this task off.
            if !Permission.current.isCalledOff { log.error("PostgreSQL was not promoted: \(error)") }
            let wasTold = lease.isPromotionTold && !Permission.current.isCalledOff
            return .promotionFailed(error.explanation, wasTold: wasTold)
        }
        synchronous.giveTime(until: now + settings.loopWait)
        return .promoted
    }

    private func promotionIsTold() async {
        if !Permission.current.isCalledOff { lease.promotionIsTold() }
        await parts.callbacks.roleChanged(to: .promoted)
    }
}

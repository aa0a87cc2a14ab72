// The session and the leader key that hangs on it (DCS-096 to DCS-099).

import Logging
import PatroniClusterModel
import PatroniPlatform
import PatroniPorts
import PatroniSupport

extension LeasedKeys {
    package func session(by deadline: Moment) async throws(StoreFailure) -> String {
        let session = try await keepSession(isForced: false, by: deadline)
        // A write doesn't need the copy: if this check fails, the next read asks a server.
        try? await checkCopy(by: deadline)
        return session
    }

    /// Keeps the session alive when `loop_wait` has passed since the last time, or at once when forced.
    private func keepSession(isForced: Bool, by deadline: Moment) async throws(StoreFailure) -> String {
        // One call at a time: two would each make a session of their own.
        while isSessionBusy {
            guard time.now < deadline else {
                throw StoreFailure(.unreachable, "\(kind): no answer about the session in time")
            }
            await time.sleep(until: time.now + .milliseconds(5))
        }
        isSessionBusy = true
        defer { isSessionBusy = false }
        let sent = time.now
        var ttl = session.timings.ttl
        switch session.next(isForced: isForced, follows: isPatient, at: sent) {
        case .use(let id): return id
        case .renew(let id):
            let known = view.revision ?? 0
            if let grant = try await server.renewSession(id, isUrgent: !isPatient, by: deadline) {
                await followServer()
                session.renewed(id, sent: sent, validity: grant.validity)
                sighting = grant.revision.map { Sighting(revision: $0, moment: sent, known: known) }
                return id
            }
            logger.info("\(kind): session \(id) has expired")
            session.lost()
        case .make(let wanted): ttl = wanted
        }
        let grant = try await server.makeSession(ttl, isUrgent: !isPatient, by: deadline)
        await followServer()
        session.made(grant.id, ttl: ttl, sent: sent, validity: grant.validity)
        return grant.id
    }

    package func acquireLeader(_ name: String, by deadline: Moment) async -> LeaderKeyAnswer {
        await leading(name, .race, by: deadline)
    }

    /// Normally renews the session only: a change of the key would wake the other members (DCS-196). A missing key is not
    /// created anew: another member may have led meanwhile, and only a race checks that.
    ///
    /// A renewed session is not enough. The key may have been deleted or changed by an operator; and the server may have
    /// answered without the others, with a hung disk and a lease that they have let expire. So after each renewal the
    /// majority is asked, and the renewal counts only if the servers' leader was the same before and after.
    package func renewLeader(_ name: String, by deadline: Moment) async -> LeaderKeyAnswer {
        do throws(StoreFailure) {
            for _ in 0..<Self.attempts {
                let term = await server.term
                let session = try await keepSession(isForced: true, by: deadline)
                let validity = self.session.validity
                let keys = try await newestKeys(by: deadline)
                guard let key = keys[ClusterKey.leader], key.value == name, key.session == session else {
                    return await leading(name, .renewal, by: deadline)
                }
                if await server.term == term { return .held(for: validity) }
            }
        } catch {
            return .unknown(error)
        }
        return .unknown(
            StoreFailure(.unavailable, "\(kind): its servers change their leader faster than a session is renewed"))
    }

    private static var attempts: Int { 5 }

    /// The key was written under a session that was renewed before. It is held for the granted time only if the servers'
    /// leader is still that of `term`; otherwise the session is renewed once more.
    private func won(_ name: String, for validity: Duration, since term: Int, by deadline: Moment) async
        -> LeaderKeyAnswer
    {
        await server.term == term ? .held(for: validity) : await renewLeader(name, by: deadline)
    }

    /// Writes the leader key under our session. A key of ours under an earlier session is taken over.
    private func leading(_ name: String, _ claim: LeaderClaim, by deadline: Moment) async -> LeaderKeyAnswer {
        let key = ClusterKey.leader
        var losses = 0
        do throws(StoreFailure) {
            var takesOver = claim == .renewal
            while losses < 3 {
                let term = await server.term
                let session = try await keepSession(isForced: true, by: deadline)
                let validity = self.session.validity
                let write = KeyWrite(key, if: takesOver ? .value(name) : .absent, [.put(key, name, session: session)])
                switch try await send(write, by: deadline) {
                case .done(let revision, _):
                    wonLeader = KeyVersion(revision)
                    return await won(name, for: validity, since: term, by: deadline)
                case .refused(let found?, _):
                    if found.stored.value != name { return .lostTo(MemberName(found.stored.value)) }
                    if found.stored.session == session {
                        wonLeader = found.stored.version
                        return await won(name, for: validity, since: term, by: deadline)
                    }
                    takesOver = true
                case .refused(nil, _):
                    if claim == .renewal { return .lostTo(nil) }
                    // The key went away while we tried to take it over: now any member may take it.
                    takesOver = false
                case .sessionLost: self.session.lost()
                }
                losses += 1
            }
        } catch {
            return .unknown(error)
        }
        return .unknown(StoreFailure(.unavailable, "\(kind): the leader key changes faster than it can be taken"))
    }

    package func takeOver(
        _ name: String, from holder: String?, writing key: String, _ value: String, ifVersion version: KeyVersion,
        by deadline: Moment
    ) async -> LeaderKeyAnswer {
        guard let holder, !abilities.contains(.transactions) else {
            return await takeLeaderKey(name, ifKey: key, is: .version(version), writing: value, by: deadline)
        }
        return switch await put(key, value, underSession: false, if: .version(version), by: deadline) {
        case .written:
            await takeLeaderKey(name, ifKey: ClusterKey.leader, is: .value(holder), writing: name, by: deadline)
        case .conflict: .lostTo(nil)
        case .unknown(let failure): .unknown(failure)
        }
    }

    /// Writes the leader key over any holder's, and `value` into `key`, if that meets the condition.
    private func takeLeaderKey(
        _ name: String, ifKey key: String, is condition: WriteCondition, writing value: String, by deadline: Moment
    ) async -> LeaderKeyAnswer {
        let others: [KeyWrite.Operation] = key == ClusterKey.leader ? [] : [.put(key, value, session: nil)]
        do throws(StoreFailure) {
            for _ in 0..<3 {
                let term = await server.term
                let session = try await keepSession(isForced: true, by: deadline)
                let validity = self.session.validity
                let write = KeyWrite(key, if: condition, [.put(ClusterKey.leader, name, session: session)] + others)
                switch try await send(write, by: deadline) {
                case .done(let revision, _):
                    wonLeader = KeyVersion(revision)
                    return await won(name, for: validity, since: term, by: deadline)
                // Only this member writes this value: an earlier attempt, whose answer was lost, has written it.
                case .refused(let found?, wasRepeated: true) where found.stored.value == value:
                    return await renewLeader(name, by: deadline)
                case .refused: return .lostTo(nil)
                case .sessionLost: self.session.lost()
                }
            }
        } catch {
            return .unknown(error)
        }
        return .unknown(StoreFailure(.unavailable, "\(kind): the new session is lost already"))
    }

    /// Deletes the key only in the version that it has now. The request may arrive after its caller has given up: by then
    /// this member may have won the key again, and the deletion would free it under a primary.
    package func releaseLeader(
        _ name: String, writing keys: [(key: String, value: String)], by deadline: Moment
    ) async -> WriteOutcome {
        let operations =
            keys.map { KeyWrite.Operation.put($0.key, $0.value, session: nil) } + [.delete(ClusterKey.leader)]
        // No key has this version, so the refusal shows the version of ours.
        var version = wonLeader ?? KeyVersion(-1)
        do throws(StoreFailure) {
            for _ in 0..<4 {
                switch try await send(KeyWrite(ClusterKey.leader, if: .version(version), operations), by: deadline) {
                case .done(let revision, _): return .written(KeyVersion(revision))
                case .refused(nil, _): return .written(nil)
                case .sessionLost: continue
                case .refused(let found?, _):
                    if found.stored.value != name { return .conflict }
                    version = found.stored.version
                }
            }
        } catch {
            return .unknown(error)
        }
        return .unknown(StoreFailure(.unavailable, "\(kind): the leader key changes faster than it can be released"))
    }
}

// Manages the session and the leader key that is attached to it (DCS-096 to DCS-099).

import Logging
import PatroniClusterModel
import PatroniPlatform
import PatroniPorts
import PatroniSupport

extension SessionKeyBackend {
    package func ensureSession(by deadline: Moment) async throws(DCSError) -> String {
        let session = try await keepSessionAlive(isForced: false, by: deadline)
        // Ignore a failed cache validation. A write does not depend on the cache, and the next read will query a DCS
        // server.
        try? await validateCache(by: deadline)
        return session
    }

    /// Renews the session if `loop_wait` has elapsed since the last renewal, or immediately if `isForced` is true.
    private func keepSessionAlive(isForced: Bool, by deadline: Moment) async throws(DCSError) -> String {
        // Calls are serialized, because two concurrent calls would each create a session.
        while isSessionRequestInProgress {
            guard time.now < deadline else {
                throw DCSError(.unreachable, "\(dcsType): no answer about the session in time")
            }
            await time.sleep(until: time.now + .milliseconds(5))
        }
        isSessionRequestInProgress = true
        defer { isSessionRequestInProgress = false }
        let sent = time.now
        var ttl = session.timings.ttl
        switch session.nextStep(isForced: isForced, follows: isFollower, at: sent) {
        case .useWithoutRenewal(let id): return id
        case .renew(let id):
            let known = cache.revision ?? 0
            if let grant = try await server.renewSession(id, isUrgent: !isFollower, by: deadline) {
                await restartWatchIfServerChanged()
                session.recordRenewal(id, sent: sent, validity: grant.validity)
                revisionAtLastRenewal = grant.revision.map {
                    ObservedRevision(revision: $0, sentAt: sent, cachedRevision: known)
                }
                return id
            }
            logger.info("\(dcsType): session \(id) has expired")
            session.markLost()
        case .create(let desired): ttl = desired
        }
        let grant = try await server.createSession(ttl, isUrgent: !isFollower, by: deadline)
        await restartWatchIfServerChanged()
        session.recordCreation(grant.id, ttl: ttl, sent: sent, validity: grant.validity)
        return grant.id
    }

    package func acquireLeader(_ name: String, by deadline: Moment) async -> LeaderLockResponse {
        await claimLeaderKey(name, .acquisitionIfFree, by: deadline)
    }

    /// Renews the leader lock. Normally only the session is renewed, because a change to the key would wake the other
    /// members (DCS-196). A missing key is not re-created: another member might have been the leader in the meantime,
    /// and only a leader race checks for that.
    ///
    /// A successful session renewal is not sufficient. An operator might have deleted or changed the key, or a server
    /// with a hung disk might have renewed a session that the other servers have expired. Each renewal is therefore
    /// followed by a quorum read, and it counts only if the DCS leader did not change in between.
    package func renewLeader(_ name: String, by deadline: Moment) async -> LeaderLockResponse {
        do throws(DCSError) {
            for _ in 0..<Self.maximumRenewalAttempts {
                let term = await server.dcsLeaderTerm
                let session = try await keepSessionAlive(isForced: true, by: deadline)
                let validity = self.session.grantedTTL
                let keys = try await quorumConfirmedKeys(by: deadline)
                guard let key = keys[ClusterKey.leader], key.value == name, key.session == session else {
                    return await claimLeaderKey(name, .renewal, by: deadline)
                }
                if await server.dcsLeaderTerm == term { return .held(for: validity) }
            }
        } catch {
            return .unknown(error)
        }
        return .unknown(
            DCSError(.unavailable, "\(dcsType): its servers change their leader faster than a session is renewed"))
    }

    private static var maximumRenewalAttempts: Int { 5 }

    /// Confirms the leader lock after the leader key was written. The session was renewed before that write, and the
    /// renewal counts only if the DCS servers are still in the same `term`. Otherwise the session is renewed again.
    private func confirmAcquisition(_ name: String, for validity: Duration, since term: Int, by deadline: Moment) async
        -> LeaderLockResponse
    {
        await server.dcsLeaderTerm == term ? .held(for: validity) : await renewLeader(name, by: deadline)
    }

    /// Writes the leader key under this client's session. A key that this member wrote under an earlier session is
    /// moved to the current one.
    private func claimLeaderKey(_ name: String, _ claim: LeaderLockRequestKind, by deadline: Moment) async
        -> LeaderLockResponse
    {
        let key = ClusterKey.leader
        var failedAttempts = 0
        do throws(DCSError) {
            var takesOver = claim == .renewal
            while failedAttempts < 3 {
                let term = await server.dcsLeaderTerm
                let session = try await keepSessionAlive(isForced: true, by: deadline)
                let validity = self.session.grantedTTL
                let write = KeyWrite(
                    key, if: takesOver ? .valueEquals(name) : .keyAbsent, [.put(key, name, session: session)])
                switch try await send(write, by: deadline) {
                case .applied(let revision, _):
                    acquiredLeaderKeyVersion = KeyVersion(revision)
                    return await confirmAcquisition(name, for: validity, since: term, by: deadline)
                case .conditionFailed(let found?, _):
                    if found.stored.value != name { return .lostTo(MemberName(found.stored.value)) }
                    if found.stored.session == session {
                        acquiredLeaderKeyVersion = found.stored.version
                        return await confirmAcquisition(name, for: validity, since: term, by: deadline)
                    }
                    takesOver = true
                case .conditionFailed(nil, _):
                    if claim == .renewal { return .lostTo(nil) }
                    // The key disappeared during the attempt to move it to this session, so any member can acquire it.
                    takesOver = false
                case .sessionLost: self.session.markLost()
                }
                failedAttempts += 1
            }
        } catch {
            return .unknown(error)
        }
        return .unknown(DCSError(.unavailable, "\(dcsType): the leader key changes faster than it can be taken"))
    }

    package func takeOver(
        _ name: String, from holder: String?, writing key: String, _ value: String, ifVersion version: KeyVersion,
        by deadline: Moment
    ) async -> LeaderLockResponse {
        guard let holder, !capabilities.contains(.transactions) else {
            return await takeLeaderKey(name, ifKey: key, is: .versionEquals(version), writing: value, by: deadline)
        }
        return switch await put(key, value, underSession: false, if: .versionEquals(version), by: deadline) {
        case .written:
            await takeLeaderKey(name, ifKey: ClusterKey.leader, is: .valueEquals(holder), writing: name, by: deadline)
        case .conflict: .lostTo(nil)
        case .unknown(let failure): .unknown(failure)
        }
    }

    /// Overwrites the leader key regardless of its holder and writes `value` to `key`, provided that `key` meets the
    /// condition.
    private func takeLeaderKey(
        _ name: String, ifKey key: String, is condition: WriteCondition, writing value: String, by deadline: Moment
    ) async -> LeaderLockResponse {
        let others: [KeyWrite.Operation] = key == ClusterKey.leader ? [] : [.put(key, value, session: nil)]
        do throws(DCSError) {
            for _ in 0..<3 {
                let term = await server.dcsLeaderTerm
                let session = try await keepSessionAlive(isForced: true, by: deadline)
                let validity = self.session.grantedTTL
                let write = KeyWrite(key, if: condition, [.put(ClusterKey.leader, name, session: session)] + others)
                switch try await send(write, by: deadline) {
                case .applied(let revision, _):
                    acquiredLeaderKeyVersion = KeyVersion(revision)
                    return await confirmAcquisition(name, for: validity, since: term, by: deadline)
                // Only this member writes this value, so an earlier attempt succeeded and its response was lost.
                case .conditionFailed(let found?, wasRepeated: true) where found.stored.value == value:
                    return await renewLeader(name, by: deadline)
                case .conditionFailed: return .lostTo(nil)
                case .sessionLost: self.session.markLost()
                }
            }
        } catch {
            return .unknown(error)
        }
        return .unknown(DCSError(.unavailable, "\(dcsType): the new session is lost already"))
    }

    /// Deletes the leader key, conditional on its current version. The condition is needed because the request might
    /// arrive after the caller has timed out. By then this member might hold the lock again, and an unconditional
    /// delete would release the lock of a running primary.
    package func releaseLeader(
        _ name: String, writing keys: [(key: String, value: String)], by deadline: Moment
    ) async -> WriteOutcome {
        let operations =
            keys.map { KeyWrite.Operation.put($0.key, $0.value, session: nil) } + [.delete(ClusterKey.leader)]
        // If the leader key's version is unknown, use -1. No key has that version, so the write is rejected and the
        // rejection includes the actual version.
        var version = acquiredLeaderKeyVersion ?? KeyVersion(-1)
        do throws(DCSError) {
            for _ in 0..<4 {
                switch try await send(
                    KeyWrite(ClusterKey.leader, if: .versionEquals(version), operations), by: deadline)
                {
                case .applied(let revision, _): return .written(KeyVersion(revision))
                case .conditionFailed(nil, _): return .written(nil)
                case .sessionLost: continue
                case .conditionFailed(let found?, _):
                    if found.stored.value != name { return .conflict }
                    version = found.stored.version
                }
            }
        } catch {
            return .unknown(error)
        }
        return .unknown(DCSError(.unavailable, "\(dcsType): the leader key changes faster than it can be released"))
    }
}

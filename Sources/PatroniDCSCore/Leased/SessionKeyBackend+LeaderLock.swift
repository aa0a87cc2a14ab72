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
        await expireSessionlessLeaderKey(by: deadline)
        return session
    }

    /// Deletes a leader key that has had no session for `ttl`, because the DCS never would. Such a key results from
    /// copying the keys to a new DCS. A running holder attaches the key to its session, which changes the version.
    private func expireSessionlessLeaderKey(by deadline: Moment) async {
        guard let key = cache.keys[ClusterKey.leader], key.session == nil else { return sessionlessLeaderKey = nil }
        guard let seen = sessionlessLeaderKey, seen.version == key.version else {
            return sessionlessLeaderKey = (key.version, time.now)
        }
        guard time.now - seen.since >= session.timings.ttl else { return }
        let deletion = KeyWrite(ClusterKey.leader, if: .versionEquals(key.version), [.delete(ClusterKey.leader)])
        guard case .applied? = try? await send(deletion, by: deadline) else { return }
        logger.warning(
            "\(dcsType): deleted the leader lock of \"\(key.value)\", which had no expiry and was not renewed")
    }

    /// Renews the session if `loop_wait` has elapsed since the last renewal, or immediately if `isForced` is true.
    private func keepSessionAlive(isForced: Bool, by deadline: Moment) async throws(DCSError) -> String {
        // Calls are serialized, because two concurrent calls would each create a session.
        while isSessionRequestInProgress {
            guard time.now < deadline else {
                throw DCSError(
                    .unreachable, "\(dcsType): timed out waiting for an earlier request to create or renew the session")
            }
            await time.sleep(until: time.now + .milliseconds(5))
        }
        isSessionRequestInProgress = true
        defer { isSessionRequestInProgress = false }
        let sent = time.now
        var ttl = session.timings.ttl
        switch session.nextStep(isForced: isForced, isFollower: isFollower, at: sent) {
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

    /// Renews the leader lock. Normally only the session is renewed, because writing the leader key would wake the
    /// other members (DCS-196). A missing leader key is not re-created, because another member might have been the
    /// leader in the meantime. Only a leader race checks for that.
    ///
    /// Each session renewal is followed by a quorum read of the leader key, for two reasons. An operator might have
    /// deleted or changed the key. A DCS server with a hung disk might also have renewed an expired session. If the DCS
    /// servers elect a new leader between the renewal and the read, both are repeated.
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
            DCSError(
                .unavailable,
                "\(dcsType): could not confirm the session renewal: the DCS servers keep electing a new leader"))
    }

    private static var maximumRenewalAttempts: Int { 5 }

    /// Confirms the leader lock after the leader key was written. If the DCS servers have held an election since
    /// `term`, the earlier session renewal cannot be trusted, so the session is renewed again.
    private func confirmAcquisition(_ name: String, for validity: Duration, since term: Int, by deadline: Moment) async
        -> LeaderLockResponse
    {
        await server.dcsLeaderTerm == term ? .held(for: validity) : await renewLeader(name, by: deadline)
    }

    /// Writes the leader key and attaches it to this client's session. If this member already holds the key under an
    /// earlier session, the key is moved to the current session.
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
                    // The leader key disappeared before it could be moved to the current session. The lock is now free,
                    // so retry as a normal acquisition.
                    takesOver = false
                case .sessionLost: self.session.markLost()
                }
                failedAttempts += 1
            }
        } catch {
            return .unknown(error)
        }
        return .unknown(
            DCSError(.unavailable, "\(dcsType): could not acquire the leader lock: too many concurrent modifications"))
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

    /// Takes the leader key from any holder and writes `value` to `key`, in one write. The write is applied only if
    /// `key` meets the condition.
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
                // The key already has the value that only this member writes. An earlier attempt therefore succeeded,
                // and its response was lost.
                case .conditionFailed(let found?, wasRepeated: true) where found.stored.value == value:
                    return await renewLeader(name, by: deadline)
                case .conditionFailed: return .lostTo(nil)
                case .sessionLost: self.session.markLost()
                }
            }
        } catch {
            return .unknown(error)
        }
        return .unknown(DCSError(.unavailable, "\(dcsType): the session expired immediately after it was created"))
    }

    /// Releases the leader lock by deleting the leader key, but only at the expected version. A delayed request might
    /// reach the DCS after this member has acquired the lock again. Without the version check, that request would
    /// release the lock of a running primary.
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
        return .unknown(
            DCSError(.unavailable, "\(dcsType): could not release the leader lock: too many concurrent modifications"))
    }
}

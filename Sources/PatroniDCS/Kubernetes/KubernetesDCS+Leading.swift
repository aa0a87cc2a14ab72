// Acquires, renews and releases the leader lock on Kubernetes (DCS-162 to DCS-166). The lock is a record with a TTL in
// a Kubernetes object. Updates use compare-and-swap on the object's resource version.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniPorts
import PatroniSupport

extension KubernetesDCS {
    /// Tries to acquire the leader lock. On success the EndpointSlices are always rewritten, because they might still
    /// point to another member that was the leader in the meantime.
    func acquireLeader(by deadline: Moment) async -> LeaderLockResponse {
        forgetLastEndpointSliceWrite()
        return await claimLeaderLock(.acquisitionIfFree, by: deadline)
    }

    /// Renews the leader lock. An expired lock that still names this member can be renewed, because no other member has
    /// been the leader since.
    ///
    /// The cluster status is included in the same write, as in Patroni. This reduces conflicts with other writers of
    /// the object and the number of watch events.
    func renewLeader(reporting status: ClusterStatus?, by deadline: Moment) async -> LeaderLockResponse {
        guard let status else { return await claimLeaderLock(.renewal, by: deadline) }
        let outcome = await claimLeaderLock(
            .renewal, reporting: KubernetesAnnotations.status(status.fillingMissingFields(from: cachedStatus)),
            by: deadline)
        lastWrittenStatusVersion = nil
        return outcome
    }

    /// Takes the leader lock in a sealed failover. The member first writes `/sync` with compare-and-swap. Only the
    /// member whose write succeeds then overwrites the old leader's lock record.
    func takeOver(
        _ sync: SyncState, ifVersion version: KeyVersion, by deadline: Moment
    ) async -> LeaderLockResponse {
        await claimLeaderLock(
            .takeoverFromAnyHolder, after: writeSync(sync, ifVersion: version, by: deadline), by: deadline)
    }

    func takeOver(
        from leader: MemberName, writing successors: TakeoverList, ifVersion version: KeyVersion, by deadline: Moment
    ) async -> LeaderLockResponse {
        let written = await writeSuccessors(successors, ifVersion: version, by: deadline)
        return await claimLeaderLock(.takeoverAsSuccessor(of: leader.text), after: written, by: deadline)
    }

    private func claimLeaderLock(_ claim: LeaderLockRequestKind, after list: WriteOutcome, by deadline: Moment) async
        -> LeaderLockResponse
    {
        forgetLastEndpointSliceWrite()
        switch list {
        case .conflict: return .lostTo(nil)
        case .unknown(let failure): return .unknown(failure)
        case .written: return await claimLeaderLock(claim, by: deadline)
        }
    }

    /// Acquires or renews the leader lock. During a migration to a Lease, the legacy lock object (a ConfigMap or
    /// Endpoints) is taken before the Lease, because other members still rely on the legacy lock.
    private func claimLeaderLock(
        _ claim: LeaderLockRequestKind, reporting report: [KubernetesMetadataEntry] = [], by deadline: Moment
    ) async -> LeaderLockResponse {
        if let older = names.legacyLock {
            let outcome = await claimLockObject(older, claim, with: report, by: deadline)
            guard outcome.isHeld else { return outcome }
        }
        let outcome = await claimLockObject(names.mainLock, claim, with: report, by: deadline)
        if outcome.isHeld { updateEndpointSlicesIfNeeded() } else { forgetLastEndpointSliceWrite() }
        return outcome
    }

    /// Writes this member's record to one lock object, unless another member holds it. A renewal requires that the
    /// existing record names this member. A takeover replaces any record.
    private func claimLockObject(
        _ lock: KubernetesObjectID, _ claim: LeaderLockRequestKind, with report: [KubernetesMetadataEntry],
        by deadline: Moment
    ) async -> LeaderLockResponse {
        var other: String?
        let outcome = await readModifyWrite(lock, by: deadline) { current, isOwnWrite in
            if isOwnWrite { return .finish(.written(nil)) }
            other = observedLock.holders(at: time.now, ttl: timings.ttl).first {
                $0 != member.text && !claim.canTakeLock(from: $0)
            }
            if other != nil { return .finish(.conflict) }
            let record = LeaderRecord(current?.annotations ?? [:])
            // No member has ever held this object, and this member holds the Lease or has just renewed the legacy lock.
            let startsMigration =
                names.legacyLock != nil && record.isUnused
                && (lock == names.mainLock || observedLock.main.record.leader == member.text)
            if claim == .renewal, record.leader != member.text, !startsMigration { return .finish(.conflict) }
            var write = leaderRecordWrite(lock, over: current)
            write.annotations += report
            write.retriesIfForbidden = true
            return .write(write)
        }
        return switch outcome {
        case .written: .held(for: timings.ttl)
        case .conflict: .lostTo(other.map { MemberName($0) })
        case .unknown(let failure): .unknown(failure)
        }
    }

    private func leaderRecordWrite(_ lock: KubernetesObjectID, over current: KubernetesObject?) -> KubernetesWrite {
        KubernetesWrite(
            objectID: lock,
            annotations: LeaderRecord.lockAnnotations(
                holder: member.text, replacing: current.map { LeaderRecord($0.annotations) }, ttl: timings.ttl,
                at: time.wallTime),
            subsets: subsets(lock, over: current))
    }

    /// Returns the subsets to write, or nil if they are up to date, the pod's address is unknown, or the lock is not an
    /// Endpoints object.
    private func subsets(_ lock: KubernetesObjectID, over current: KubernetesObject?) -> JSON? {
        guard lock.resource == .endpoints else { return nil }
        let pod = cached(.pods, member.text)
        guard let ip = settings.podIP ?? pod?.podIP else { return nil }
        let desired = EndpointSubsets(
            namespace: namespace, podName: member.text, ip: ip, ports: settings.ports, pod: pod)
        return desired.replacementIfOutdated(current?.subsets)
    }

    /// Triggers an immediate HA cycle if another client has changed the addresses in the leader's Endpoints, for
    /// example by applying a manifest. That cycle renews the lock and restores the addresses, which shortens the outage
    /// for clients. At most one cycle per second is triggered, because a Service with a selector overwrites the
    /// Endpoints repeatedly.
    func detectMisroutedEndpoints(_ object: KubernetesObject, _ resource: KubernetesResource) {
        let lock = KubernetesObjectID(resource: resource, name: object.name)
        guard !isControlClient, !isClosed, resource == .endpoints, lock == names.mainLock || lock == names.legacyLock,
            LeaderRecord(object.annotations).leader == member.text, subsets(lock, over: object) != nil,
            endpointsLastFoundMisroutedAt.map({ time.now - $0 >= .seconds(1) }) ?? true
        else { return }
        endpointsLastFoundMisroutedAt = time.now
        logger.warning(
            "the addresses of Endpoints \"\(object.name)\" were changed by another client; restoring them"
        )
        changeContinuation.yield(.leader(member))
    }

    /// Releases the leader lock. During a migration to a Lease, the legacy lock object is released after the Lease,
    /// because other members still rely on the legacy lock.
    func releaseLeader(position: LSN?, by deadline: Moment) async -> WriteOutcome {
        await emptyEndpointSlices(by: deadline)
        let outcome = await releaseLockObject(names.mainLock, position, by: deadline)
        guard let older = names.legacyLock else { return outcome }
        let other = await releaseLockObject(older, position, by: deadline)
        return outcome.isWritten ? other : outcome
    }

    private func releaseLockObject(_ lock: KubernetesObjectID, _ position: LSN?, by deadline: Moment) async
        -> WriteOutcome
    {
        var annotations = [KubernetesMetadataEntry("leader", nil)]
        if let position { annotations.append(KubernetesMetadataEntry("optime", String(position.number))) }
        return await readModifyWrite(lock, by: deadline) { found, _ in
            guard let found, let name = LeaderRecord(found.annotations).leader else {
                return .finish(.written(found?.version))
            }
            if name != member.text { return .finish(.conflict) }
            var write = KubernetesWrite(objectID: lock, annotations: annotations)
            if lock.resource == .endpoints, found.subsets?.array?.isEmpty == false { write.subsets = [] }
            return .write(write)
        }
    }

    /// Stops routing clients to this member, which exits without releasing the leader lock. The next renewal restores
    /// the address.
    func withdrawAddress(by deadline: Moment) async {
        if lockHolder == member.text { await emptyEndpointSlices(by: deadline) }
        for lock in [names.mainLock, names.legacyLock].compactMap({ $0 }) where lock.resource == .endpoints {
            guard routesToThisMember(cached(lock)) else { continue }
            let outcome = await readModifyWrite(lock, by: deadline) { found, _ in
                routesToThisMember(found)
                    ? .write(KubernetesWrite(objectID: lock, annotations: [], subsets: [])) : .finish(.written(nil))
            }
            if case .unknown(let failure) = outcome {
                logger.warning("could not remove this pod's address from Endpoints \"\(lock.name)\": \(failure)")
            }
        }
    }

    private func routesToThisMember(_ endpoints: KubernetesObject?) -> Bool {
        guard let endpoints else { return false }
        return LeaderRecord(endpoints.annotations).leader == member.text && endpoints.subsets?.array?.isEmpty == false
    }

    // MARK: Other annotations of the leader object

    private var cachedStatus: ClusterStatus {
        cachedSnapshot.keys[ClusterKey.status].map { ClusterStatus(stored: $0.value) } ?? ClusterStatus()
    }

    func writeStatus(_ status: ClusterStatus, by deadline: Moment) async -> WriteOutcome {
        if status.fillingMissingFields(from: cachedStatus) == cachedStatus,
            let version = lastWrittenStatusVersion ?? cachedLockObject?.version
        {
            return .written(version)
        }
        let outcome = await annotateLeaderObjects(KubernetesAnnotations.status(status), by: deadline)
        if case .written(let version) = outcome {
            lastWrittenStatusVersion = version
        } else {
            lastWrittenStatusVersion = nil
        }
        return outcome
    }

    func writeFailsafe(_ members: [MemberName: String], by deadline: Moment) async -> WriteOutcome {
        let value = FailsafeMap.json(members)
        if let cachedLockObject, let text = cachedLockObject.annotations["failsafe"],
            (try? JSON.parse(text)) == .object(value)
        {
            return .written(cachedLockObject.version)
        }
        return await annotateLeaderObjects([KubernetesMetadataEntry("failsafe", value.text())], by: deadline)
    }

    /// Writes annotations to the leader lock object. During a migration to a Lease it writes to both lock objects,
    /// because members might read either.
    func annotateLeaderObjects(_ annotations: [KubernetesMetadataEntry], by deadline: Moment) async -> WriteOutcome {
        let outcome = await annotateLockObject(names.mainLock, annotations, by: deadline)
        guard outcome.isWritten, let older = names.legacyLock else { return outcome }
        let other = await annotateLockObject(older, annotations, by: deadline)
        return other.isWritten ? outcome : other
    }

    /// Writes annotations to one lock object, unless another member is recorded there as the leader. If this member is
    /// the leader, the same write also renews the lock, as in Patroni.
    private func annotateLockObject(
        _ lock: KubernetesObjectID, _ annotations: [KubernetesMetadataEntry], by deadline: Moment
    ) async -> WriteOutcome {
        await readModifyWrite(lock, by: deadline) { current, isOwnWrite in
            if isOwnWrite { return .finish(.written(current?.version)) }
            let name = current.flatMap { LeaderRecord($0.annotations).leader }
            if let name, name != member.text { return .finish(.conflict) }
            var write = KubernetesWrite(objectID: lock, annotations: annotations)
            if name == member.text {
                write = leaderRecordWrite(lock, over: current)
                write.annotations += annotations
            }
            return .write(write)
        }
    }
}

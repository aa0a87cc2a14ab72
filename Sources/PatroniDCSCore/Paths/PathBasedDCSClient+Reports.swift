// Writes the frequently updated keys, and skips writes that would change nothing (DCS-035, DCS-042, DCS-052).

import PatroniClusterModel
import PatroniSupport

extension PathBasedDCSClient {
    package func publishMember(_ value: JSONObject, by deadline: Moment) async -> WriteOutcome {
        let key = ClusterKey.member(member)
        do throws(DCSError) {
            let session = try await backend.ensureSession(by: deadline)
            if let lastPublishedMemberValue, lastPublishedMemberValue.value == value, let stored = cachedKeys[key],
                stored.session == session,
                stored.value == lastPublishedMemberValue.text
            {
                return .written(stored.version)
            }
            let text = value.text()
            lastPublishedMemberValue = (value, text)
            let outcome = await backend.put(key, text, underSession: true, if: .always, by: deadline)
            recordWrite(key, text, outcome, session: session)
            return outcome
        } catch {
            return .unknown(error)
        }
    }

    package func removeMember(by deadline: Moment) async -> WriteOutcome {
        await delete(ClusterKey.member(member), deadline)
    }

    package func writeStatus(_ status: ClusterStatus, by deadline: Moment) async -> WriteOutcome {
        let merged = status.fillingMissingFields(from: cluster.status)
        if let stored = cachedKeys[ClusterKey.status], cluster.status == merged { return .written(stored.version) }
        if needsLegacyOptime, let position = merged.leaderLSN {
            let legacy = await put(ClusterKey.leaderOptime, String(position.number), if: .always, deadline)
            if !legacy.isWritten { return legacy }
        }
        return await put(ClusterKey.status, merged.json.text(), if: .always, deadline)
    }

    package func writeHistory(
        _ history: TimelineHistory, over last: TimelineHistory?, by deadline: Moment
    ) async -> WriteOutcome {
        await compareAndSwap(ClusterKey.history, to: history.json.text(), expecting: last, by: deadline) {
            TimelineHistory(stored: $0)
        }
    }

    package func claimTimeline(
        _ timeline: Timeline, after last: Timeline?, by deadline: Moment
    ) async -> WriteOutcome {
        await compareAndSwap(ClusterKey.timeline, to: String(timeline.rawValue), expecting: last, by: deadline) {
            Timeline(stored: $0)
        }
    }

    package func write<Value: OperationKeyValue>(
        _ value: Value, over last: Value?, by deadline: Moment
    ) async -> WriteOutcome {
        if last == nil, cachedKeys[Value.key] != nil { return .conflict }
        return await compareAndSwap(Value.key, to: value.storedText, expecting: last, by: deadline) {
            Value(stored: $0)
        }
    }

    /// Writes the key only if it still has the value `last`, and returns a conflict otherwise. Checking the cached
    /// version is not enough, because the cache might be newer than the value that the caller has seen.
    private func compareAndSwap<Value: Equatable>(
        _ key: String, to text: String, expecting last: Value?, by deadline: Moment, parsing reading: (String) -> Value?
    ) async -> WriteOutcome {
        let stored = cachedKeys[key]
        guard stored.flatMap({ reading($0.value) }) == last else { return .conflict }
        return await put(key, text, if: stored.map { .versionEquals($0.version) } ?? .keyAbsent, deadline)
    }

    package func writeFailsafe(_ members: [MemberName: String], by deadline: Moment) async -> WriteOutcome {
        if let stored = cachedKeys[ClusterKey.failsafe], cluster.failsafe == members { return .written(stored.version) }
        return await put(ClusterKey.failsafe, FailsafeMap.json(members).text(), if: .always, deadline)
    }

    /// Whether the leader must also write its LSN to `optime/leader`. Patroni versions before 2.1.0 read only that key
    /// (DCS-006).
    var needsLegacyOptime: Bool {
        cluster.members.contains { member in
            guard let version = member.patroniVersion?.utf8 else { return false }
            return version.starts(with: "1.".utf8) || version.starts(with: "2.0".utf8)
        }
    }
}

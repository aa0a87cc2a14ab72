// One version of the list of standbys that can take over from an unreachable leader.

import PatroniSupport

/// The standbys that can take over from an unreachable leader in a sealed failover. With synchronous replication, the
/// list is `/sync`. With asynchronous replication it is the `successors` key, because `/sync` must stay empty for
/// Patroni and its tools. Any one standby in `successors` can take over, so the quorum of that list is zero.
package struct TakeoverList: Sendable, Hashable, Codable {
    package enum DCSKey: String, Sendable, Hashable, Codable {
        case sync
        case successors
    }

    package let key: DCSKey
    package let leader: MemberName?
    package let standbys: [MemberName]
    /// A takeover requires `quorum + 1` standbys to have sealed, that is, to have stopped receiving WAL from the
    /// leader.
    package let quorum: Int
    /// How long a standby must wait after the last heartbeat before it starts a sealed failover. The timeout is stored
    /// in the list, so that the leader and the standbys use the same value even if their settings differ.
    package let heartbeatSilenceTimeout: Duration
    package var version: KeyVersion?
    private var fallback: SyncFallback?

    private enum CodingKeys: String, CodingKey {
        case key, leader, standbys, quorum, heartbeatSilenceTimeout = "silence", version, fallback
    }

    package static let noSuccessors = TakeoverList(of: nil, [], after: Heartbeat.noTakeoverPromiseDuration)

    package init(_ sync: SyncState) {
        (key, leader, standbys, quorum) = (.sync, sync.leader, sync.standbys, sync.quorum)
        (heartbeatSilenceTimeout, version) = (Heartbeat.noTakeoverPromiseDuration, sync.version)
        fallback = sync.fallback
    }

    /// The content of `/sync` from which this list was created.
    package var syncState: SyncState {
        var state = SyncState(leader: leader, quorum: quorum, standbys: standbys, version: version)
        state.fallback = fallback
        return state
    }

    /// Creates the `successors` list of `leader`.
    package init(
        of leader: MemberName?, _ standbys: [MemberName], after heartbeatSilenceTimeout: Duration,
        version: KeyVersion? = nil
    ) {
        (key, self.leader, self.standbys, quorum) = (.successors, leader, standbys, 0)
        (self.heartbeatSilenceTimeout, self.version) = (
            max(heartbeatSilenceTimeout, Heartbeat.noTakeoverPromiseDuration), version
        )
    }

    package func isLed(by name: MemberName) -> Bool { leader?.matches(name) == true }
    package func hasStandby(_ name: MemberName) -> Bool { standbys.contains { $0.matches(name) } }

    /// The list version that heartbeats and seals refer to. For the `successors` key, the version is prefixed with the
    /// key name, so that it cannot be confused with a version of `/sync`.
    package var versionQualifiedByKey: KeyVersion? {
        key == .sync ? version : version.map { KeyVersion("\(key.rawValue) \($0)") }
    }

    package func withVersion(_ version: KeyVersion?) -> TakeoverList {
        var copy = self
        copy.version = version
        return copy
    }
}

// MARK: The `successors` key

extension TakeoverList {
    package var json: JSONObject {
        guard let leader else { return [:] }
        return [
            "leader": .string(leader.text), "standbys": .array(standbys.map { .string($0.text) }),
            "silence": .int(Int64(heartbeatSilenceTimeout.wholeSeconds)),
        ]
    }

    /// Parses the key. Missing or malformed text produces the empty list.
    init(stored text: String?, version: KeyVersion?) {
        guard let text, let parsed = try? JSON.parse(text), let name = parsed["leader"]?.string, !name.isEmpty,
            let silence = parsed["silence"]?.int.flatMap(Int32.init(exactly:))
        else {
            self = .noSuccessors.withVersion(version)
            return
        }
        let standbys = (parsed["standbys"]?.array ?? []).compactMap(\.string).map { MemberName($0) }
        self.init(of: MemberName(name), standbys, after: .seconds(silence), version: version)
    }
}

extension ClusterSettings {
    /// The DCS key that lists the standbys eligible for a sealed failover. Nil if sealed failover is disabled, in which
    /// case standbys wait for the leader lock to expire. Maintenance mode is not taken into account.
    package var takeoverListKey: TakeoverList.DCSKey? {
        guard allowsSealedFailover, !isStandbyCluster else { return nil }
        return isSynchronous ? .sync : allowsAsyncSealedFailover ? .successors : nil
    }

    /// How long the leader must be unreachable before the standbys start a sealed failover.
    package var effectiveSealedFailoverSilence: Duration { sealedFailoverSilence ?? Heartbeat.defaultSilence }

    /// After receiving a heartbeat, a standby does not take over for this long. With asynchronous replication, the
    /// `successors` key can specify a longer time.
    package var heartbeatPromiseDuration: Duration {
        takeoverListKey == .sync ? effectiveSealedFailoverSilence : Heartbeat.noTakeoverPromiseDuration
    }
}

extension Cluster {
    /// Returns the takeover list that applies under these settings.
    package func takeoverList(_ settings: ClusterSettings) -> TakeoverList {
        settings.takeoverListKey == .successors ? successors : TakeoverList(sync)
    }
}

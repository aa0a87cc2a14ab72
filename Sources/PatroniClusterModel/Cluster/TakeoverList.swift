// One version of the list of standbys that can take over from an unreachable leader.

import PatroniSupport

/// With synchronous replication, the list is `/sync`. With asynchronous replication, `/sync` must stay empty for
/// Patroni and its tools, so the list is the `successors` key. Any one successor can take over, so its quorum is zero.
package struct TakeoverList: Sendable, Hashable, Codable {
    package enum Key: String, Sendable, Hashable, Codable {
        case sync
        case successors
    }

    package let key: Key
    package let leader: MemberName?
    package let standbys: [MemberName]
    /// A takeover needs one seal more than this.
    package let quorum: Int
    /// The minimum time between a heartbeat and a seal on this version. It is stored in the list, so that the leader
    /// and the standbys use the same value even if their settings differ.
    package let silenceTimeout: Duration
    package var version: KeyVersion?

    private enum CodingKeys: String, CodingKey { case key, leader, standbys, quorum, silenceTimeout = "silence", version }

    package static let noSuccessors = TakeoverList(of: nil, [], after: Heartbeat.promiseDuration)

    package init(_ sync: SyncState) {
        (key, leader, standbys, quorum) = (.sync, sync.leader, sync.standbys, sync.quorum)
        (silenceTimeout, version) = (Heartbeat.promiseDuration, sync.version)
    }

    /// Creates the `successors` list of `leader`.
    package init(of leader: MemberName?, _ standbys: [MemberName], after silenceTimeout: Duration, version: KeyVersion? = nil)
    {
        (key, self.leader, self.standbys, quorum) = (.successors, leader, standbys, 0)
        (self.silenceTimeout, self.version) = (max(silenceTimeout, Heartbeat.promiseDuration), version)
    }

    package func isLed(by name: MemberName) -> Bool { leader?.matches(name) == true }
    package func hasStandby(_ name: MemberName) -> Bool { standbys.contains { $0.matches(name) } }

    /// The version as used in heartbeats and seals. Two keys can have equal versions, so the stamp for `successors`
    /// includes the key name.
    package var qualifiedVersion: KeyVersion? { key == .sync ? version : version.map { KeyVersion("\(key.rawValue) \($0)") } }

    package func with(_ version: KeyVersion?) -> TakeoverList {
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
            "silence": .int(Int64(silenceTimeout.wholeSeconds)),
        ]
    }

    /// Parses the key. Missing or malformed text produces the empty list.
    init(stored text: String?, version: KeyVersion?) {
        guard let text, let parsed = try? JSON.parse(text), let name = parsed["leader"]?.string, !name.isEmpty,
            let silence = parsed["silence"]?.int.flatMap(Int32.init(exactly:))
        else {
            self = .noSuccessors.with(version)
            return
        }
        let standbys = (parsed["standbys"]?.array ?? []).compactMap(\.string).map { MemberName($0) }
        self.init(of: MemberName(name), standbys, after: .seconds(silence), version: version)
    }
}

extension ClusterSettings {
    /// The list that sealed failover uses outside maintenance mode, or nil if standbys wait for the lease to expire.
    package var takeoverKey: TakeoverList.Key? {
        guard allowsSealedFailover, !isStandbyCluster else { return nil }
        return isSynchronous ? .sync : allowsAsyncSealedFailover ? .successors : nil
    }

    /// How long the leader must be unreachable before standbys seal. The default is longer with asynchronous
    /// replication, because a failover then loses the latest commits.
    package var takeoverSilence: Duration {
        sealedFailoverSilence ?? (takeoverKey == .successors ? .seconds(5) : Heartbeat.promiseDuration)
    }

    /// How long a standby promises not to seal after a heartbeat. The `successors` key stores its own timeout.
    package var heartbeatPromiseDuration: Duration { takeoverKey == .sync ? takeoverSilence : Heartbeat.promiseDuration }
}

extension Cluster {
    /// Returns the takeover list that applies under these settings.
    package func takeoverList(_ settings: ClusterSettings) -> TakeoverList {
        settings.takeoverKey == .successors ? successors : TakeoverList(sync)
    }
}

// The standbys that may take over from a silent leader, as one version of a key in the store names them.

import PatroniSupport

/// Where commits wait for standbys the list is `/sync`. Where they don't, `/sync` has to stay empty for Patroni and its tools,
/// and the list is the key `successors`: any one of its standbys may take over, so its quorum is zero.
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
    /// No standby seals on this version sooner after a heartbeat. It is part of the list, so that leader and standbys count the
    /// same time, whichever settings each has seen.
    package let silence: Duration
    package var version: KeyVersion?

    private enum CodingKeys: String, CodingKey { case key, leader, standbys, quorum, silence, version }

    package static let noSuccessors = TakeoverList(of: nil, [], after: Heartbeat.promise)

    package init(_ sync: SyncState) {
        (key, leader, standbys, quorum) = (.sync, sync.leader, sync.standbys, sync.quorum)
        (silence, version) = (Heartbeat.promise, sync.version)
    }

    /// The successors of `leader`.
    package init(of leader: MemberName?, _ standbys: [MemberName], after silence: Duration, version: KeyVersion? = nil)
    {
        (key, self.leader, self.standbys, quorum) = (.successors, leader, standbys, 0)
        (self.silence, self.version) = (max(silence, Heartbeat.promise), version)
    }

    package func isLed(by name: MemberName) -> Bool { leader?.matches(name) == true }
    package func hasStandby(_ name: MemberName) -> Bool { standbys.contains { $0.matches(name) } }

    /// The version as heartbeats and seals name it. Two keys may have equal versions, so that of `successors` names its key.
    package var stamp: KeyVersion? { key == .sync ? version : version.map { KeyVersion("\(key.rawValue) \($0)") } }

    package func with(_ version: KeyVersion?) -> TakeoverList {
        var copy = self
        copy.version = version
        return copy
    }
}

// MARK: the key `successors`

extension TakeoverList {
    package var json: JSONObject {
        guard let leader else { return [:] }
        return [
            "leader": .string(leader.text), "standbys": .array(standbys.map { .string($0.text) }),
            "silence": .int(Int64(silence.wholeSeconds)),
        ]
    }

    /// Missing or unreadable text is the empty list.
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
    /// The list by which standbys take over from a silent leader, outside maintenance mode; nil: they wait for its lease.
    package var takeoverKey: TakeoverList.Key? {
        guard allowsSealedFailover, !isStandbyCluster else { return nil }
        return isSynchronous ? .sync : sealsAlways ? .successors : nil
    }

    /// How long standbys hear nothing of the leader before they give it up. Where commits don't wait a failover loses the last of
    /// them, so a machine gets more time to come back.
    package var takeoverSilence: Duration {
        sealedFailoverSilence ?? (takeoverKey == .successors ? .seconds(5) : Heartbeat.promise)
    }

    /// How long a standby promises not to seal after a heartbeat. The key `successors` records its own silence.
    package var heartbeatPromise: Duration { takeoverKey == .sync ? takeoverSilence : Heartbeat.promise }
}

extension Cluster {
    /// The list that counts under these settings.
    package func takeoverList(_ settings: ClusterSettings) -> TakeoverList {
        settings.takeoverKey == .successors ? successors : TakeoverList(sync)
    }
}

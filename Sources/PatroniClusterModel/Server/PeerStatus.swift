// The status that another member returns from `GET /patroni`.

import PatroniSupport

/// The result of querying one member. `response` is nil if the member is unreachable.
package struct PeerStatus: Sendable, Hashable, Codable {
    package var name: MemberName
    package var response: PeerResponse?

    private enum CodingKeys: String, CodingKey { case name, response = "answer" }

    package init(name: MemberName, response: PeerResponse?) {
        self.name = name
        self.response = response
    }

    package var server: PeerServer {
        guard let response else { return .unreachable }
        guard let position = response.position else { return .absent }
        return response.isInRecovery ? .replica(position) : .primary(position)
    }

    package var isPrimary: Bool { if case .primary = server { true } else { false } }

    /// Whether the member might accept writes. An agent without a server rules that out only if it has observed that
    /// PostgreSQL is neither running nor a primary, which it does together with its first read of the DCS.
    package var mightBePrimary: Bool {
        guard let response, response.isInRecovery else { return true }
        return response.position == nil
            && ([nil, .running].contains(response.state) || response.hasNeverReachedDCS == true)
    }
}

/// What a query has shown about a member's PostgreSQL.
package enum PeerServer: Sendable, Hashable {
    case unreachable
    /// The agent responds, but PostgreSQL reports no LSN. It is stopped, starting, being cloned or not responding.
    case absent
    case replica(LSN)
    case primary(LSN)

    package var position: LSN? {
        switch self {
        case .replica(let position), .primary(let position): position
        case .unreachable, .absent: nil
        }
    }
}

/// The fields of a status page that the rules use (API-204).
package struct PeerResponse: Sendable, Hashable, Codable {
    /// Nil if PostgreSQL does not respond to the member's agent.
    package var state: MemberState?
    package var isInRecovery: Bool
    /// The write LSN of a primary, or the larger of the received and replayed LSN of a replica. It is nil if PostgreSQL
    /// is not running.
    package var position: LSN?
    package var timeline: Timeline?
    package var tags: Tags
    package var hasWatchdogFailed: Bool
    package var dcsLastSeen: Int64
    /// Whether the member is streaming WAL, so that its LSN can still change.
    package var isReceivingWAL: Bool
    /// The system identifier, or nil if the member did not report it.
    package var systemIdentifier: SystemIdentifier?
    /// The primary to which this peer has given failsafe consent, allowing that primary to keep running during a DCS
    /// outage. Patroni and older builds do not report this field.
    package var failsafePromiseRecipient: MemberName?
    package var site: Site?
    /// Whether `/sync` lists the member for data that has been replaced since. Patroni and older builds do not report it.
    package var isUnconfirmedClone: Bool?
    /// The `/sync` value that the member saw before the DCS lost recent changes. Patroni and older builds do not report it.
    package var syncBeforeDCSRestore: SyncState?
    /// Patroni and older builds do not report it.
    package var replacedData: ReplacedData?
    package var replayedPosition: LSN?
    /// See ``StandbyProgress/lastRecord``. Patroni does not report it.
    package var lastRecord: LastWALRecord?
    /// See ``StandbyProgress/isReplayBlocked``. Patroni and older builds do not report it.
    package var isReplayBlocked: Bool?
    /// Whether the member was the leader, was rebooted or fenced, and has not been replaced. Patroni and older
    /// builds do not report it.
    package var isRecoveringAsLeader: Bool?
    /// Whether the member's last promotion has failed within `ttl`. Patroni and older builds do not report it.
    package var hasFailedPromotion: Bool?
    /// True if the agent has not reached the DCS since it started, and otherwise nil. Patroni serves no API in that state.
    /// `dcsLastSeen` does not imply this, because its 0 also means that the time was not reported.
    package var hasNeverReachedDCS: Bool?

    private enum CodingKeys: String, CodingKey {
        case isInRecovery, position, timeline, tags, hasWatchdogFailed, dcsLastSeen, isReceivingWAL = "isReceiving",
            systemIdentifier
        case failsafePromiseRecipient = "failsafeLeader", site, isUnconfirmedClone, syncBeforeDCSRestore, replacedData
        case replayedPosition, isReplayBlocked, isRecoveringAsLeader, hasNeverReachedDCS, state, hasFailedPromotion
        case lastRecord
    }

    package init(
        isInRecovery: Bool, position: LSN?, timeline: Timeline?, tags: Tags = Tags(), hasWatchdogFailed: Bool = false,
        dcsLastSeen: Int64 = 0, isReceivingWAL: Bool = false
    ) {
        self.isInRecovery = isInRecovery
        self.position = position
        self.timeline = timeline
        self.tags = tags
        self.hasWatchdogFailed = hasWatchdogFailed
        self.dcsLastSeen = dcsLastSeen
        self.isReceivingWAL = isReceivingWAL
    }

    /// Whether the member has a data directory that is not being created.
    package var hasData: Bool { position != nil || systemIdentifier != nil && state != .creatingReplica }

    /// Parses another member's status page. Older versions use the name `wal` for `xlog` (API-190, API-204).
    package init?(statusPage: JSON) {
        guard let page = statusPage.object else { return nil }
        let wal = (page["xlog"] ?? page["wal"])?.object
        let written = wal?["location"]?.int
        let role = page["role"]?.string.flatMap(MemberRole.init(parsing:))
        let recovering = !((written ?? 0) != 0 || role == .primary)
        let received = wal?["received_location"]?.int ?? 0
        let replayed = wal?["replayed_location"]?.int ?? 0
        state = page["state"]?.string.flatMap(MemberState.init(rawValue:))
        isInRecovery = recovering
        position = wal == nil ? nil : LSN(number: recovering ? max(received, replayed) : written ?? 0)
        replayedPosition = wal?["replayed_location"]?.int.flatMap(LSN.init(number:))
        lastRecord = LastWALRecord(json: page["last_record"])
        isReplayBlocked = page["replay_blocked"]?.bool
        isRecoveringAsLeader = page["recovering_leader"]?.bool
        hasFailedPromotion = page["promotion_failed"]?.bool
        timeline = page["timeline"]?.int.flatMap(Timeline.init(number:))
        tags = Tags(page["tags"]?.object ?? JSONObject())
        site = Site(named: page["site"]?.string)
        hasWatchdogFailed = page["watchdog_failed"]?.bool ?? false
        isUnconfirmedClone = page["unconfirmed_clone"]?.bool
        syncBeforeDCSRestore = page["sync_before_dcs_restore"].map { SyncState(stored: $0.text(), version: nil) }
        replacedData = ReplacedData(statusPage: statusPage)
        dcsLastSeen = page["dcs_last_seen"]?.int ?? 0
        hasNeverReachedDCS = page["dcs_last_seen"] == 0 ? true : nil
        systemIdentifier = page["database_system_identifier"]?.string.flatMap(SystemIdentifier.init)
        failsafePromiseRecipient = page["failsafe_leader"]?.string.map { MemberName($0) }
        isReceivingWAL = page["replication_state"]?.string == "streaming"
    }
}

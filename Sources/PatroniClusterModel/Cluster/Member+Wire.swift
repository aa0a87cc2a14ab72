// Encodes and decodes a member key. The fields are in exactly the order that Patroni uses (DCS-029).

import PatroniSupport

extension Member {
    /// The object to store under `members/<name>`.
    package var json: JSONObject {
        var out = JSONObject()
        out["conn_url"] = connectionURL.map(JSON.string)
        out["api_url"] = apiURL.map(JSON.string)
        out["state"] = state.map { .string($0.rawValue) }
        out["role"] = role.map { .string($0.rawValue) }
        out["version"] = patroniVersion.map(JSON.string)
        out["site"] = site.map { .string($0.text) }
        out["proxy_url"] = proxyURL.map(JSON.string)
        if awaitsCheckpointAfterPromotion { out["checkpoint_after_promote"] = false }
        let published = tags.valuesForMemberKey
        if !published.isEmpty { out["tags"] = .object(published) }
        if pendingRestart {
            out["pending_restart"] = true
            out["pending_restart_reason"] = pendingRestartReason.map(JSON.object)
        }
        out["xlog_location"] = position.map { .int($0.number) }
        out["replay_lsn"] = replayedPosition.map { .int($0.number) }
        out["receive_lsn"] = receivedPosition.map { .int($0.number) }
        out["replication_state"] = replicationState.map(JSON.string)
        out["timeline"] = timeline.map { .int(Int64($0.rawValue)) }
        out["scheduled_restart"] = scheduledRestart.map(JSON.object)
        if isPaused { out["pause"] = true }
        out["guards"] = fencingMechanisms.map(JSON.string)
        out["sealing"] = sealedFailoverStatus.map { .object($0.json) }
        out["upgrade_protocol"] = upgradeProtocolVersion.map { .int(Int64($0)) }
        out["rebuild"] = rebuild?.json
        out["invalidated_slots"] = slotsWithoutPosition.map { .array($0.map(JSON.string)) }
        out["diverged"] = hasDivergedFromSource.map(JSON.bool)
        out["sync_opt_out"] = hasOptedOutOfSync.map(JSON.bool)
        out["instance"] = instance?.json
        out["contender"] = conflictingInstance?.json
        return out
    }

    /// Parses a member key, which can be a legacy URL or a JSON object. Any other value produces a member with only a
    /// name (DCS-030).
    package init(name: MemberName, stored text: String) {
        self.init(name: name)
        if text.hasPrefix("postgres") {
            readLegacyURL(text)
            return
        }
        guard let parsed = try? JSON.parse(text), let object = parsed.object else { return }
        read(object)
    }

    /// Reads the object of `members/<name>`.
    package init(name: MemberName, object: JSONObject) {
        self.init(name: name)
        read(object)
    }

    private mutating func read(_ object: JSONObject) {
        connectionURL = object["conn_url"]?.string
        apiURL = object["api_url"]?.string
        state = object["state"]?.string.flatMap(MemberState.init(rawValue:))
        role = object["role"]?.string.flatMap(MemberRole.init(parsing:))
        patroniVersion = object["version"]?.string
        site = Site(named: object["site"]?.string)
        proxyURL = object["proxy_url"]?.string
        awaitsCheckpointAfterPromotion = object["checkpoint_after_promote"] == .bool(false)
        tags = Tags(object["tags"]?.object ?? JSONObject())
        pendingRestart = object["pending_restart"]?.bool ?? false
        pendingRestartReason = object["pending_restart_reason"]?.object
        position = object["xlog_location"]?.int.flatMap(LSN.init(number:))
        replayedPosition = object["replay_lsn"]?.int.flatMap(LSN.init(number:))
        receivedPosition = object["receive_lsn"]?.int.flatMap(LSN.init(number:))
        replicationState = object["replication_state"]?.string
        timeline = object["timeline"]?.int.flatMap(Timeline.init(number:))
        scheduledRestart = object["scheduled_restart"]?.object
        isPaused = object["pause"]?.bool ?? false
        fencingMechanisms = object["guards"]?.string
        sealedFailoverStatus = object["sealing"]?.object.map { SealedFailoverStatus($0) }
        upgradeProtocolVersion = object["upgrade_protocol"]?.int.map { Int($0) }
        rebuild = object["rebuild"].flatMap(RebuildProgress.init(json:))
        slotsWithoutPosition = object["invalidated_slots"]?.array?.compactMap(\.string)
        hasDivergedFromSource = object["diverged"]?.bool
        hasOptedOutOfSync = object["sync_opt_out"]?.bool
        instance = object["instance"].flatMap(AgentInstance.init(json:))
        conflictingInstance = object["contender"].flatMap(AgentInstance.init(json:))
        pod = object[MemberPod.fieldName]?.object.map { MemberPod($0) }
    }

    private mutating func readLegacyURL(_ text: String) {
        let parts = text.split(separator: "?", maxSplits: 1)
        connectionURL = parts.first.map(String.init)
        for item in (parts.count > 1 ? parts[1] : "").split(separator: "&") {
            let pair = item.split(separator: "=", maxSplits: 1)
            if pair.count == 2, pair[0] == "application_name" { apiURL = pair[1].removingPercentEncodingOrSelf }
        }
    }
}

extension Substring {
    fileprivate var removingPercentEncodingOrSelf: String {
        var bytes: [UInt8] = []
        var rest = self.utf8[...]
        while let byte = rest.popFirst() {
            if byte == UInt8(ascii: "%"), rest.count >= 2,
                let value = UInt8(String(decoding: rest.prefix(2), as: UTF8.self), radix: 16)
            {
                bytes.append(value)
                rest = rest.dropFirst(2)
            } else {
                bytes.append(byte)
            }
        }
        return String(decoding: bytes, as: UTF8.self)
    }
}

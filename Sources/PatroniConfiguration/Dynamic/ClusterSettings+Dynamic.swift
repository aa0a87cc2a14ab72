// Validates and corrects the dynamic configuration (CFG-203 to CFG-233).

import PatroniClusterModel
import PatroniSupport

/// The settings in the `config` key of the DCS, with warnings about corrected values.
package struct DynamicSettings: Sendable, Hashable {
    package var settings: ClusterSettings
    /// Log messages about values that were corrected or ignored.
    package var warnings: [String]

    /// Parses the dynamic configuration. In general, a value of the wrong type is ignored with a warning, and a value
    /// below its minimum is raised. The DCS is not modified (CFG-524). Throws if the whole configuration must be
    /// rejected and the current one kept (CFG-019, CFG-020).
    package init(_ values: JSONObject) throws(ConfigurationError) {
        warnings = []
        settings = ClusterSettings()
        for key in ["ttl", "loop_wait", "retry_timeout"] {
            if let value = values[key], !value.isNull, SettingNumberParser.integer(value, unit: "s") == nil {
                throw ConfigurationError(
                    value.invalidValueMessage(at: key, expectation: "expected an integer (in seconds)"))
            }
        }
        if let parameters = values.value("postgresql.parameters"), parameters.object == nil {
            throw ConfigurationError("postgresql.parameters is not a dictionary")
        }
        let problems = Schema.problems(in: values, settings: Schema.dynamicSettings.withoutRangeLimits)
        warnings += problems.map { $0 + "; using the default" }
        warnings += BackupSettings.problems(in: values).map { $0 + "; backups and WAL archiving are disabled" }
        let reader = SettingsReader(values, declarationsByPath: Schema.dynamicSettingsByPath)
        readTimings(reader)
        readLimits(reader, values)
        readModes(reader)
        warnings +=
            AgentControlledParameter.validatedValues(in: values.value("postgresql.parameters")?.object ?? JSONObject())
            .warnings
    }

    private mutating func readClamped(
        _ reader: SettingsReader, _ path: String, minimum least: Int, spaced: Bool = false
    ) -> Int {
        let value = reader.integer(path) ?? least
        if value >= least { return value }
        warnings.append("\(path)=\(value) can't be smaller than \(least), adjusting...")
        return least
    }

    private mutating func readTimings(_ reader: SettingsReader) {
        // The timings are capped at 68 years only to prevent integer overflow.
        let limit = Int(Int32.max)
        var loopWait = min(limit, readClamped(reader, "loop_wait", minimum: 1))
        var retryTimeout = min(limit, readClamped(reader, "retry_timeout", minimum: 3))
        let ttl = min(limit, readClamped(reader, "ttl", minimum: 20))
        if 1 + 2 * retryTimeout > ttl {
            let corrected = (ttl - 1) / 2
            warnings.append(
                "Violated the rule \"loop_wait + 2*retry_timeout <= ttl\", where ttl=\(ttl)."
                    + " Adjusting loop_wait from \(loopWait) to 1"
                    + " and retry_timeout from \(retryTimeout) to \(corrected)"
            )
            loopWait = 1
            retryTimeout = corrected
        } else if loopWait + 2 * retryTimeout > ttl {
            let corrected = ttl - 2 * retryTimeout
            warnings.append(
                "Violated the rule \"loop_wait + 2*retry_timeout <= ttl\", where ttl=\(ttl) and"
                    + " retry_timeout=\(retryTimeout). Adjusting loop_wait from \(loopWait) to \(corrected)")
            loopWait = corrected
        }
        settings.ttl = .seconds(ttl)
        settings.loopWait = .seconds(loopWait)
        settings.retryTimeout = .seconds(retryTimeout)
    }

    private mutating func readLimits(_ reader: SettingsReader, _ values: JSONObject) {
        settings.maximumLagOnFailover = ByteCount(Int64(readClamped(reader, "maximum_lag_on_failover", minimum: 0)))
        settings.maximumHistoryRows = max(0, reader.integer("max_timelines_history") ?? 0)
        settings.memberSlotsTTL = .seconds(readClamped(reader, "member_slots_ttl", minimum: 0))
        settings.removedMembers = reader.list("removed_members")?.map { MemberName($0) }
        settings.chartMembers = values[ChartSettings.key]?["members"]?.array?.compactMap(\.string).map {
            MemberName($0)
        }
        let start = secondsUnderCurrentOrLegacyName(reader, values, path: "primary_start_timeout") ?? 300
        settings.primaryStartTimeout = .seconds(max(0, start))
        if let stop = secondsUnderCurrentOrLegacyName(reader, values, path: "primary_stop_timeout"), stop > 0 {
            settings.primaryStopTimeout = .seconds(stop)
        }
        let least = reader.flag("synchronous_mode_strict") ? 1 : 0
        settings.synchronousNodeCount = max(least, reader.integer("synchronous_node_count") ?? 1)
        let most = reader.integer("maximum_lag_on_syncnode") ?? -1
        settings.maximumLagOnSyncNode = most > 0 ? ByteCount(Int64(most)) : nil
    }

    /// Returns the number of seconds set at `path`. If `path` is not set, the setting's legacy name is used instead
    /// (CFG-211).
    private func secondsUnderCurrentOrLegacyName(_ reader: SettingsReader, _ values: JSONObject, path: String) -> Int? {
        if values.value(path) == nil, let old = Schema.legacyDynamicNames[path], let value = values.value(old) {
            return SettingNumberParser.integer(value, unit: "s").map { Int(clamping: $0) }
        }
        return reader.integer(path)
    }

    private mutating func readModes(_ reader: SettingsReader) {
        settings.checkTimeline = reader.flag("check_timeline")
        settings.allowsOlderTimeline = reader.configuredValue("check_timeline").flatMap(Tags.parseBoolean) == false
        settings.isPaused = reader.flag("pause")
        if let mode = reader.value("synchronous_mode") {
            let isQuorum = mode.string?.lowercased() == "quorum"
            settings.synchronousMode = isQuorum ? .quorum : reader.flag("synchronous_mode") ? .on : .off
        }
        settings.isSynchronousModeStrict = reader.flag("synchronous_mode_strict")
        settings.allowsWildcardInStrictMode = reader.flag("synchronous_mode_strict_wildcard")
        settings.crossSiteMode =
            reader.text("synchronous_cross_site").flatMap { CrossSiteMode(rawValue: $0.lowercased()) } ?? .any
        settings.managesSynchronizedStandbySlots = reader.flag("manage_synchronized_standby_slots")
        settings.allowsSealedFailover = reader.flag("sealed_failover")
        settings.allowsAsyncSealedFailover = reader.text("sealed_failover")?.lowercased() == "always"
        let leastSilence = Int(Heartbeat.noTakeoverPromiseDuration.wholeSeconds)
        settings.sealedFailoverSilence = .seconds(
            min(readClamped(reader, "sealed_failover_silence", minimum: leastSilence), Int(Int32.max)))
        settings.primaryRaceBackoff = .seconds(max(0, reader.integer("primary_race_backoff") ?? 0))
        settings.isFailsafeModeEnabled = reader.flag("failsafe_mode")
        settings.useSlots = reader.flag("postgresql.use_slots")
        settings.usePgRewind = reader.flag("postgresql.use_pg_rewind")
        settings.removeDataDirectoryOnRewindFailure = reader.flag("postgresql.remove_data_directory_on_rewind_failure")
        settings.removeDataDirectoryOnDivergedTimelines = reader.flag(
            "postgresql.remove_data_directory_on_diverged_timelines")
        settings.standbyCluster = StandbyClusterSource(reader.mapping("standby_cluster"))
    }
}

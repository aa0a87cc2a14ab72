// The keys of the dynamic configuration that commands write, and that are not settings.

import PatroniClusterModel
import PatroniSupport

extension DynamicSettings {
    package static let recordKeys = [
        UnconfirmedConfigurationChange.key, RotationRecord.key, BackupSettings.ownerKey, PromotionTarget.key,
        ChartSettings.key,
    ]

    /// Returns `values` with the records of the configuration that they replace. Without them, a node that has missed a
    /// rotation could be promoted, and WAL archiving would stop.
    package static func preservingRecords(in values: JSONObject, replacing old: JSONObject?) -> JSONObject {
        var values = values
        for key in [RotationRecord.key, ChartSettings.key] {
            if let record = old?[key] { values[key] = record }
        }
        if let old { values[BackupSettings.ownerKey] = old[BackupSettings.ownerKey] }
        return values
    }

    /// Returns an error if an edit sets the ID of the backup owner. With another cluster's ID, this cluster could archive
    /// into that cluster's stanza.
    package static func recordProblem(in values: JSONObject, replacing old: JSONObject) -> String? {
        let key = BackupSettings.ownerKey
        guard let owner = values[key], owner != old[key] else { return nil }
        return """
            cannot set "\(key)", which identifies the cluster that owns a stanza. HINT: Omit that key. To take over a \
            stanza, run "patronictl backup setup --take-over".
            """
    }
}

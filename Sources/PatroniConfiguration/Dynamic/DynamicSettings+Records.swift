// The keys of the dynamic configuration that commands write, and that are not settings.

import PatroniSupport

extension DynamicSettings {
    /// Returns `values` with the records of the configuration that they replace. Without them, a node that has missed a
    /// rotation could be promoted, and WAL archiving would stop.
    package static func preservingRecords(in values: JSONObject, replacing old: JSONObject?) -> JSONObject {
        var values = values
        if let record = old?[RotationRecord.key] { values[RotationRecord.key] = record }
        if values[BackupSettings.ownerKey] == nil, let owner = old?[BackupSettings.ownerKey] {
            values[BackupSettings.ownerKey] = owner
        }
        return values
    }
}

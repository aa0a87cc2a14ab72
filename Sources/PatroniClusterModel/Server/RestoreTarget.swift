// The point to which a backup is recovered, and its syntax in `--to`.

import PatroniSupport

package enum RestoreTarget: Sendable, Hashable, CustomStringConvertible {
    /// Includes the transactions that committed at or before this time.
    case time(ScheduledTime)
    /// A restore point that `pg_create_restore_point()` created.
    case name(String)
    /// Includes the WAL records that start before this LSN.
    case lsn(LSN)
    /// Ends with the commit of this transaction, or with the transaction before it. The ID can include its epoch.
    case transaction(UInt64, isIncluded: Bool)
    /// The end of the WAL archive.
    case latest

    static let namePrefix = "name:"
    /// Earlier releases must be able to read a stored plan, so a transaction is stored as a restore point with this suffix.
    private static let storedTransactionSuffix = " (requires a newer agent)"
    /// The maximum length in bytes of the name of a restore point.
    private static let maximumNameLength = 63

    /// Parses a target whose meaning depends on neither the current time nor the local time zone.
    package init?(text: String) {
        if text == "latest" {
            self = .latest
        } else if text.hasPrefix(Self.namePrefix) {
            let name = String(text.dropFirst(Self.namePrefix.count))
            guard (1...Self.maximumNameLength).contains(name.utf8.count) else { return nil }
            self = .name(name)
        } else if let prefix = ["xid:", "before-xid:"].first(where: text.hasPrefix) {
            // The IDs below 3 are reserved in every epoch.
            guard let id = UInt64(text.dropFirst(prefix.count)), UInt32(truncatingIfNeeded: id) >= 3 else { return nil }
            self = .transaction(id, isIncluded: prefix == "xid:")
        } else if let lsn = LSN(text) {
            self = .lsn(lsn)
        } else if let time = ScheduledTime(text) {
            self = .time(time)
        } else {
            return nil
        }
    }

    /// The form that ``init(text:)`` parses.
    package var text: String {
        switch self {
        case .time(let time): time.displayText
        case .name(let name): Self.namePrefix + name
        case .lsn(let lsn): lsn.description
        case .transaction(let id, let isIncluded): "\(isIncluded ? "" : "before-")xid:\(id)"
        case .latest: "latest"
        }
    }

    package var description: String {
        switch self {
        case .time(let time): time.displayText
        case .name(let name): "restore point \(JSON.string(name).text())"
        case .lsn(let lsn): "LSN \(lsn)"
        case .transaction(let id, let isIncluded): "\(isIncluded ? "" : "just before ")the commit of transaction \(id)"
        case .latest: "the end of the archive"
        }
    }
}

extension RestoreTarget: Codable {
    package init(from decoder: any Decoder) throws {
        let container = try decoder.singleValueContainer()
        var text = try container.decode(String.self)
        if text.hasSuffix(Self.storedTransactionSuffix) {
            text = String(text.dropFirst(Self.namePrefix.count).dropLast(Self.storedTransactionSuffix.count))
        }
        guard let target = RestoreTarget(text: text) else {
            throw DecodingError.dataCorruptedError(in: container, debugDescription: "expected a recovery target")
        }
        self = target
    }

    package func encode(to encoder: any Encoder) throws {
        var container = encoder.singleValueContainer()
        guard case .transaction = self else { return try container.encode(text) }
        try container.encode(Self.namePrefix + text + Self.storedTransactionSuffix)
    }
}

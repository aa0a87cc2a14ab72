// The result of a test write on the primary through a new connection, as returned by `GET /writes`.

import PatroniClusterModel
import PatroniSupport

/// How a probe determines whether a new client can write.
package enum WriteProbeKind: Sendable, Hashable {
    /// The probe opens a connection and commits a write, which is the only proof that writes work.
    case commit
    /// The probe checks for conditions that block writes, without writing. An idle cluster therefore generates no WAL
    /// to archive, but the probe cannot detect a hung disk. It opens a connection only if logins might have changed.
    case readOnlyCheck
    /// Like ``commit``, but with the connection of ``readOnlyCheck``.
    case periodicCommit

    /// The maximum duration of a probe.
    package var timeout: Duration { self == .readOnlyCheck ? .seconds(2) : .seconds(4) }
}

/// The result of testing whether a new client can write to the primary.
package struct WriteReport: Sendable, Hashable {
    package enum Outcome: Sendable, Hashable {
        /// A new session committed a write, and all required standbys confirmed it. For
        /// ``WriteProbeKind/readOnlyCheck``, no condition that blocks writes was found.
        case written
        /// The commit is on the primary's disk, and no standby confirms it.
        case unconfirmedByStandbys
        /// New sessions are read-only because of a PostgreSQL setting. The associated value is the setting's name.
        case readOnly(String)
        /// PostgreSQL rejects new connections with this error message.
        case connectionRefused(String)
        /// PostgreSQL rejects the agent's credentials. Other clients might be able to write.
        case loginRefused(String)
        /// The probe timed out, for example because the postmaster is frozen or the disk hangs.
        case timedOut(String)
    }

    /// Why a write was refused.
    package enum RefusalCause: String, Sendable, Hashable {
        /// PostgreSQL returned an error, and the outcome has its message.
        case serverError = "server_error"
        /// Only the connection slots that are reserved for privileged roles are free.
        case connectionLimit = "connection_limit"
        case diskFull = "disk_full"
    }

    package var outcome: Outcome
    /// Why PostgreSQL refused the connection. It is meaningful only if the outcome is
    /// ``Outcome/connectionRefused(_:)``.
    package var refusalCause = RefusalCause.serverError
    /// The time of the probe, on the member's clock.
    package var at: WallTime
    /// The value of `synchronous_standby_names`, or empty if it was not read. `synchronousCommit` holds
    /// `synchronous_commit`.
    package var synchronousStandbyNames: String
    package var synchronousCommit: String
    /// The size of a base backup of this server, or nil if it has not been measured yet.
    package var baseBackupSize: ByteCount?

    package init(_ outcome: Outcome, at: WallTime, synchronousStandbyNames: String = "", synchronousCommit: String = "")
    {
        self.outcome = outcome
        self.at = at
        self.synchronousStandbyNames = synchronousStandbyNames
        self.synchronousCommit = synchronousCommit
    }

    /// Whether writes from new clients fail, or nil if that is unknown.
    package var isBlocked: Bool? {
        if case .loginRefused = outcome { return nil }
        return outcome != .written
    }

    package var json: JSONObject {
        var out: JSONObject = ["writes": .string(outcomeCode), "at": .string(at.iso8601())]
        switch outcome {
        case .written, .unconfirmedByStandbys: break
        case .readOnly(let text), .connectionRefused(let text), .loginRefused(let text), .timedOut(let text):
            out["says"] = .string(text)
        }
        if case .connectionRefused = outcome { out["cause"] = .string(refusalCause.rawValue) }
        if !synchronousCommit.isEmpty {
            out["synchronous_standby_names"] = .string(synchronousStandbyNames)
            out["synchronous_commit"] = .string(synchronousCommit)
        }
        out["data_size"] = baseBackupSize.map { .int($0.bytes) }
        return out
    }

    /// Parses a `GET /writes` response. Returns nil for any other JSON, such as the status page that Python Patroni
    /// returns for unknown paths.
    package init?(json: JSON?) {
        guard let json, let word = json["writes"]?.string, let at = json["at"]?.wallTime else { return nil }
        let says = json["says"]?.string ?? ""
        switch word {
        case "written": outcome = .written
        case "unconfirmed": outcome = .unconfirmedByStandbys
        case "read_only": outcome = .readOnly(says)
        case "refused":
            outcome = .connectionRefused(says)
            let cause = json["cause"]?.string.map { RefusalCause(rawValue: $0) ?? .serverError }
            refusalCause = cause ?? LegacyPhrases.refusalCause(from: says)
        case "login_refused": outcome = .loginRefused(says)
        case "silent": outcome = .timedOut(says)
        default: return nil
        }
        self.at = at
        synchronousStandbyNames = json["synchronous_standby_names"]?.string ?? ""
        synchronousCommit = json["synchronous_commit"]?.string ?? ""
        baseBackupSize = json["data_size"]?.int.map(ByteCount.init(_:))
    }

    private var outcomeCode: String {
        switch outcome {
        case .written: "written"
        case .unconfirmedByStandbys: "unconfirmed"
        case .readOnly: "read_only"
        case .connectionRefused: "refused"
        case .loginRefused: "login_refused"
        case .timedOut: "silent"
        }
    }
}

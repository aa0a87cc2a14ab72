// What came of writing something at the primary, as a new client would: `GET /writes`.

import PatroniClusterModel
import PatroniSupport

/// How a trial finds out whether a new client's write gets through.
package enum WriteTrialKind: Sendable, Hashable {
    /// It writes: the one sign that writes work.
    case writing
    /// It opens a session and looks at what stands against writes. An idle cluster archives no WAL for that; a disk that hangs
    /// goes unseen.
    case looking

    /// How long a trial may take.
    package var limit: Duration { self == .writing ? .seconds(4) : .seconds(2) }
}

/// The one sign that writes work is a write that got through.
package struct WriteReport: Sendable, Hashable {
    package enum Outcome: Sendable, Hashable {
        /// A new session has written, and the commit was confirmed by all that it waits for. After ``WriteTrialKind/looking``:
        /// nothing stands against that.
        case written
        /// The commit is on the primary's disk, and no standby confirms it.
        case unconfirmed
        /// New sessions are read-only by this setting.
        case readOnly(String)
        /// PostgreSQL lets no new client in, in its own words.
        case refused(String)
        /// PostgreSQL refuses the agent's own login. Other clients may write.
        case unasked(String)
        /// No answer in time: a frozen postmaster, or a disk that hangs.
        case silent(String)
    }

    /// Why a write was refused.
    package enum RefusalCause: String, Sendable, Hashable {
        /// PostgreSQL returned an error, and the outcome has its message.
        case serverError = "server_error"
        /// Only the connection slots that are reserved for superusers are free.
        case connectionLimit = "connection_limit"
        case diskFull = "disk_full"
    }

    package var outcome: Outcome
    /// Applies only if the outcome is ``Outcome/refused(_:)``.
    package var refusalCause = RefusalCause.serverError
    /// On the member's own clock.
    package var at: WallTime
    /// `synchronous_standby_names` and `synchronous_commit`, as far as they were read.
    package var names: String
    package var commitLevel: String
    /// What a new copy of this server would have to carry; nil: not measured yet.
    package var dataSize: ByteCount?

    package init(_ outcome: Outcome, at: WallTime, names: String = "", commitLevel: String = "") {
        self.outcome = outcome
        self.at = at
        self.names = names
        self.commitLevel = commitLevel
    }

    /// Does a new client's write fail to get through? Nil: that is not known.
    package var isBlocked: Bool? {
        if case .unasked = outcome { return nil }
        return outcome != .written
    }

    /// What blocks writes; nil: nothing that is known.
    package var obstacle: String? {
        switch outcome {
        case .written, .unasked: nil
        case .unconfirmed: "no standby confirms its commits"
        case .readOnly(let setting): "\(setting) is on"
        case .refused(let why): "PostgreSQL refuses new clients: \(why)"
        case .silent(let why): why.isEmpty ? "PostgreSQL gives a new client no answer" : why
        }
    }

    package var json: JSONObject {
        var out: JSONObject = ["writes": .string(word), "at": .string(at.iso8601())]
        switch outcome {
        case .written, .unconfirmed: break
        case .readOnly(let text), .refused(let text), .unasked(let text), .silent(let text): out["says"] = .string(text)
        }
        if case .refused = outcome { out["cause"] = .string(refusalCause.rawValue) }
        if !commitLevel.isEmpty {
            out["synchronous_standby_names"] = .string(names)
            out["synchronous_commit"] = .string(commitLevel)
        }
        out["data_size"] = dataSize.map { .int($0.bytes) }
        return out
    }

    /// Nil when it is another page: Patroni answers every unknown path with its status.
    package init?(json: JSON?) {
        guard let json, let word = json["writes"]?.string, let at = json["at"]?.wallTime else { return nil }
        let says = json["says"]?.string ?? ""
        switch word {
        case "written": outcome = .written
        case "unconfirmed": outcome = .unconfirmed
        case "read_only": outcome = .readOnly(says)
        case "refused":
            outcome = .refused(says)
            let cause = json["cause"]?.string.map { RefusalCause(rawValue: $0) ?? .serverError }
            refusalCause = cause ?? LegacyPhrases.refusalCause(from: says)
        case "login_refused": outcome = .unasked(says)
        case "silent": outcome = .silent(says)
        default: return nil
        }
        self.at = at
        names = json["synchronous_standby_names"]?.string ?? ""
        commitLevel = json["synchronous_commit"]?.string ?? ""
        dataSize = json["data_size"]?.int.map(ByteCount.init(_:))
    }

    private var word: String {
        switch outcome {
        case .written: "written"
        case .unconfirmed: "unconfirmed"
        case .readOnly: "read_only"
        case .refused: "refused"
        case .unasked: "login_refused"
        case .silent: "silent"
        }
    }
}

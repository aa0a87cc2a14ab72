// The outcomes of DCS requests. Each request can succeed, be rejected, or have an unknown outcome, because a lost
// response is different from a rejection.

/// The reason why a DCS request failed.
package struct DCSError: Error, Sendable, Hashable, Codable, CustomStringConvertible {
    package enum Kind: String, Sendable, Hashable, Codable {
        /// No DCS server was reachable or responded in time.
        case unreachable
        /// The DCS reported that it is unavailable because it has no quorum, has no leader or is overloaded.
        case unavailable
        /// The DCS rejected the request because of wrong credentials or missing permissions.
        case denied
        /// The response from the DCS is malformed.
        case protocolViolation
        /// This member has missed a credential rotation, and is not allowed to use the cluster's keys.
        case excluded
    }

    package var kind: Kind
    /// A one-line message for the operator with the operation, the address and the error.
    package var explanation: String

    private enum CodingKeys: String, CodingKey { case kind, explanation }

    package init(_ kind: Kind, _ explanation: String) {
        self.kind = kind
        self.explanation = explanation
    }

    package var description: String { explanation }

    /// Whether etcd has exceeded its quota. It then rejects writes, but still renews leases.
    package var isOutOfSpace: Bool { explanation.contains("database space exceeded") }
}

/// The outcome of a conditional write.
package enum WriteOutcome: Sendable, Hashable, Codable {
    /// The value was written. The new version is included if the DCS reports one.
    case written(KeyVersion?)
    /// Nothing was written, because another write changed the key first.
    case conflict
    /// There was no response, so the write might or might not have been applied.
    case unknown(DCSError)

    private enum CodingKeys: String, CodingKey { case written, conflict, unknown }

    package var isWritten: Bool { if case .written = self { true } else { false } }
    package var isUnknown: Bool { if case .unknown = self { true } else { false } }
}

/// The DCS's response to a request for the leader lock.
package enum LeaderLockResponse: Sendable, Hashable {
    /// This member holds the leader lock for the given duration, measured from when the request was sent. The DCS can
    /// grant a duration other than `ttl`.
    case held(for: Duration)
    /// Another member holds the lock. The name is nil if the DCS did not report it.
    case lostTo(MemberName?)
    /// There was no response, so this member might or might not hold the lock.
    case unknown(DCSError)

    /// This response without the lease duration, which the decision rules do not need.
    package var outcome: LeaderLockOutcome {
        switch self {
        case .held: .held
        case .lostTo(let name): .lostTo(name)
        case .unknown(let failure): .unknown(failure)
        }
    }

    package var isHeld: Bool { outcome == .held }
}

/// The outcome of a request for the leader lock.
package enum LeaderLockOutcome: Sendable, Hashable, Codable {
    case held
    /// Another member holds the lock. The name is nil if the DCS did not report it.
    case lostTo(MemberName?)
    /// There was no response, so this member might or might not hold the lock.
    case unknown(DCSError)

    private enum CodingKeys: String, CodingKey { case held, lostTo, unknown }
}

// What became of a request to the store. Three answers, never two: a lost answer is not a refusal.

/// Why the store gave no answer.
package struct StoreFailure: Error, Sendable, Hashable, Codable, CustomStringConvertible {
    package enum Kind: String, Sendable, Hashable, Codable {
        /// No server of the store could be reached, or none answered in time.
        case unreachable
        /// The store answered that it can't work now: no quorum, no leader, overloaded.
        case unavailable
        /// The store refused the request: wrong password, missing rights.
        case denied
        /// The store's answer makes no sense.
        case protocolViolation
    }

    package var kind: Kind
    /// One line for the operator: what was tried, at which address, what came back.
    package var explanation: String

    private enum CodingKeys: String, CodingKey { case kind, explanation }

    package init(_ kind: Kind, _ explanation: String) {
        self.kind = kind
        self.explanation = explanation
    }

    package var description: String { explanation }
}

/// What became of a conditional write.
package enum WriteOutcome: Sendable, Hashable, Codable {
    /// The value is in the store, under this version when the store tells one.
    case written(KeyVersion?)
    /// The condition did not hold: another write was faster. Nothing was written.
    case conflict
    /// No answer: the write may have landed or not.
    case unknown(StoreFailure)

    private enum CodingKeys: String, CodingKey { case written, conflict, unknown }

    package var isWritten: Bool { if case .written = self { true } else { false } }
    package var isUnknown: Bool { if case .unknown = self { true } else { false } }
}

/// What a store answers to a request for the leader key.
package enum LeaderKeyAnswer: Sendable, Hashable {
    /// This member holds the key for this long, counted from when the request was sent. It need not be the `ttl`: the store
    /// decides.
    case held(for: Duration)
    /// Another member has the key; nil when the store didn't name it.
    case lostTo(MemberName?)
    /// No answer: this member may have the key or not.
    case unknown(StoreFailure)

    /// The same without the time, as the rules want to know it.
    package var outcome: LeaderKeyOutcome {
        switch self {
        case .held: .held
        case .lostTo(let name): .lostTo(name)
        case .unknown(let failure): .unknown(failure)
        }
    }

    package var isHeld: Bool { outcome == .held }
}

/// What became of the leader key.
package enum LeaderKeyOutcome: Sendable, Hashable, Codable {
    case held
    /// Another member has the key; nil when the store didn't name it.
    case lostTo(MemberName?)
    /// No answer: this member may have the key or not.
    case unknown(StoreFailure)

    private enum CodingKeys: String, CodingKey { case held, lostTo, unknown }
}

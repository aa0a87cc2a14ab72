// The result of bringing a diverged server back to the leader's history.

/// How a rewind went.
package enum RewindOutcome: Sendable, Hashable {
    case rewound
    /// The rewind was not tried: the leader can't be used just now, or this server's settings are wrong. Ask again later.
    case notNow(String)
    /// The rewind was tried. `isFinal`: the leader is healthy, or the control data doesn't allow another attempt (HA-245,
    /// HA-246); otherwise the leader went away meanwhile, and another attempt may succeed.
    case failed(String, isFinal: Bool)
    case cancelled
}

// Evidence that a primary is still working although the agent's status query fails.

import PatroniSupport

/// The result of the final check before an unresponsive primary is killed.
package enum Liveness: Sendable, Hashable, Codable {
    /// No sign of life has been seen since the status query began to fail.
    case noSign
    /// The most recent sign of life.
    case seen(SignOfLife, at: Moment)

    private enum CodingKeys: String, CodingKey { case noSign, seen }
    private enum SeenCodingKeys: String, CodingKey { case _0, at }
}

package enum SignOfLife: String, Sendable, Hashable, Codable {
    case querySucceeded = "queryAnswered"
    case walWritten
    case sessionsWorking
    case lockWait
    case slowLogin

    package var text: String {
        switch self {
        case .querySucceeded: "a repeated status query succeeded"
        case .walWritten: "WAL is being written"
        case .sessionsWorking: "client sessions are working"
        case .lockWait: "the agent's session is waiting for a lock"
        case .slowLogin: "a login is in progress"
        }
    }
}

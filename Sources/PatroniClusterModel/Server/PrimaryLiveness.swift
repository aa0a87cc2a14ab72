// Evidence that a primary is still working although the agent's status query fails.

import PatroniSupport

/// The result of the final check before an unresponsive primary is killed.
package enum PrimaryLiveness: Sendable, Hashable, Codable {
    /// The samples since the status query began to fail show no sign of life.
    case noSignOfLife
    /// PostgreSQL has not responded, but the agent is too starved to complete its samples, or they are inconclusive.
    case unknown(lastSignOfLife: Moment?)
    /// The most recent sign of life.
    case seen(SignOfLife, at: Moment)
    /// PostgreSQL has responded although its storage has stalled or failed, and has shown no activity since.
    case respondedWithoutStorage(at: Moment, lastSignOfLife: Moment?)

    /// The activity of a primary is observed from this long after an unanswered query was sent. The time for which the
    /// primary has been unresponsive counts from the same moment.
    package static let observationDelay = Duration.milliseconds(250)

    private enum CodingKeys: String, CodingKey { case noSignOfLife = "noSign", seen, respondedWithoutStorage, unknown }
    private enum RespondedWithoutStorageCodingKeys: String, CodingKey { case at, lastSignOfLife }
    private enum UnknownCodingKeys: String, CodingKey { case lastSignOfLife }
    private enum SeenCodingKeys: String, CodingKey { case _0, at }
}

package enum SignOfLife: String, Sendable, Hashable, Codable {
    case querySucceeded = "queryAnswered"
    case walWritten
    case sessionsWorking
    case agentSessionWaitingForLock = "lockWait"
    case loginInProgress = "slowLogin"
    case unflushedCommits

    /// This text becomes part of a decision, which a replay compares with the flight record. Rewording it would make
    /// the records of older releases report a difference.
    package var text: String {
        switch self {
        case .querySucceeded: "a repeated status query succeeded"
        case .walWritten: "WAL is being written"
        case .sessionsWorking: "client sessions are working"
        case .agentSessionWaitingForLock: "the agent's session is waiting for a lock"
        case .loginInProgress: "a login is in progress"
        case .unflushedCommits:
            """
            it has acknowledged commits that are not on disk. HINT: If the storage does not recover, run "patronictl \
            failover".
            """
        }
    }
}

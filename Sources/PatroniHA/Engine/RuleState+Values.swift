// The value types of the properties of ``RuleState``.

import PatroniClusterModel
import PatroniSupport

extension RuleState {
    /// A failed attempt to start or clone PostgreSQL. The failure time is used to delay the next attempt, because an
    /// immediate retry would fail again.
    package struct FailedAttempt: Sendable, Hashable, Codable {
        package var reason: String
        package var at: Moment

        private enum CodingKeys: String, CodingKey { case reason = "why", at }
    }

    struct ReplayProgress: Sendable, Hashable, Codable {
        var position: LSN?
        var since: Moment

        private enum CodingKeys: String, CodingKey { case position, since }
    }

    package struct LeaderAndTimeline: Sendable, Hashable, Codable {
        package var leader: MemberName
        package var timeline: Timeline?

        private enum CodingKeys: String, CodingKey { case leader, timeline }
    }
}

// Finds the WAL senders of members during a shutdown, when the server no longer accepts queries.

import Logging
import PatroniClusterModel
import PatroniPlatform
import PatroniSupport

/// Remembers which process streams physical WAL to which member. The process title does not contain the member's name.
@PostgresActor
final class MemberWALSenders {
    private static let query = PreparedStatement(
        "patroni_senders",
        """
        SELECT w.pid, a.application_name FROM pg_catalog.pg_stat_get_wal_senders() AS w,
         pg_catalog.pg_stat_get_activity(w.pid) AS a WHERE a.datid IS NULL
        """)

    private let connections: ServerConnections
    private let time: any TimeSource
    private let log: Logger
    private var namesByPID: [Int32: MemberName] = [:]
    /// The senders as ``terminate(of:in:)`` last saw them.
    private var previousSenders: Set<ServerProcess> = []

    init(_ base: BaseComponents) {
        connections = base.connections
        time = base.time
        log = base.log
    }

    /// Reads the senders of the running server. If the server does not respond, the last result is kept, because the
    /// shutdown might have begun already.
    func refresh() async {
        previousSenders = []
        guard let rows = try? await connections.statusInspector.query(Self.query, by: time.now + .seconds(1)) else {
            return
        }
        namesByPID = [:]
        for row in rows {
            if let pid = row[0].flatMap({ Int32($0) }), let name = row[1] { namesByPID[pid] = MemberName(name) }
        }
    }

    /// Terminates the senders of `members` whose process title, and so the sent LSN, is the same as at the previous call.
    func terminate(of members: [MemberName], in postmaster: Postmaster) async {
        let senders = Set(await postmaster.children().filter(\.isWALSender))
        let unchanged = senders.intersection(previousSenders)
        previousSenders = senders
        for sender in unchanged {
            guard let name = namesByPID[sender.pid], let member = members.first(where: name.matches) else { continue }
            log.warning(
                "terminating the WAL sender of member \"\(member)\", which receives no WAL and blocks the shutdown")
            await postmaster.terminateSenders([sender.pid])
        }
    }
}

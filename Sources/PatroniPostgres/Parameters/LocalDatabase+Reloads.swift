// Watches reloads of PostgreSQL that the agent has not ordered, as after ALTER SYSTEM or an edit of its files. Only the server
// knows which settings then wait for a restart (CFG-278).

import Logging
import PatroniCore
import PatroniPlatform
import PatroniPorts

/// What is known of the server's reloads.
struct ReloadWatch: Sendable {
    /// When the server last read its files, by its own account.
    var last: String?
    var isAsking = false
}

extension LocalDatabase {
    private static let lastReload = PreparedStatement("patroni_reload", "SELECT pg_catalog.pg_conf_load_time()")

    /// Beside the turns: the connection may be busy.
    func noticeReload() {
        guard !reloadWatch.isAsking, !isBeingMade, let postmaster, !postmaster.hasExited else { return }
        reloadWatch.isAsking = true
        Task {
            await askForReload(postmaster, by: time.now + .seconds(10))
            reloadWatch.isAsking = false
        }
    }

    private func askForReload(_ postmaster: Postmaster, by deadline: Moment) async {
        let number = reloads
        do throws(SQLError) {
            let connection = try await workConnection(by: deadline)
            let read = try await connection.query(Self.lastReload, by: deadline).first?[0]
            guard read != reloadWatch.last, let server = try? await server() else { return }
            var found = try await RunningSettings.pendingRestart(
                ConfiguredValues(files: server.files, programs: programs), connection, by: deadline)
            // A restart or reload by this agent has come meanwhile; it checks for itself.
            guard number == reloads, self.postmaster?.pid == postmaster.pid else { return }
            reloadWatch.last = read
            // Settings that this server needs higher than configured are in its files, too: it sees no difference.
            let wanted = wantedParameters(server)
            for (name, change) in pendingRestart.changes where found[name] == nil && written[name] != wanted[name] {
                found[name] = change
            }
            guard found != pendingRestart else { return }
            let names = found.changes.keys.sorted().joined(separator: ", ")
            log.info("\(names.isEmpty ? "no setting waits for a restart any more" : "waiting for a restart: \(names)")")
            pendingRestart = found
            news.yield()
        } catch { log.debug("whether PostgreSQL was reloaded is not known: \(error)") }
    }
}

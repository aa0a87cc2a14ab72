// Watches reloads of PostgreSQL that the agent has not ordered, as after ALTER SYSTEM or an edit of its files. Only the server
// knows which settings then wait for a restart (CFG-278).

import Logging
import PatroniPlatform
import PatroniPorts
import PatroniSupport

/// What is known of the server's reloads.
struct ReloadWatch: Sendable {
    /// When the session of the status query last read the server's files, as of the last reload whose effect is known.
    var noticed: WallTime?
    /// The same for the session that is asked for the effect, which the postmaster may signal a moment later.
    var last: String?
    var isAsking = false
}

extension LocalDatabase {
    private static let lastReload = PreparedStatement("patroni_reload", "SELECT pg_catalog.pg_conf_load_time()")

    /// `reloaded` comes with the status. The effect is asked for beside the turns: the connection may be busy.
    func noticeReload(at reloaded: WallTime?) {
        if reloaded == reloadWatch.noticed || reloadWatch.isAsking || isBeingMade { return }
        guard let postmaster, !postmaster.hasExited else { return }
        reloadWatch.isAsking = true
        Task {
            await askForEffect(of: reloaded, postmaster, by: time.now + .seconds(10))
            reloadWatch.isAsking = false
        }
    }

    private func askForEffect(of reloaded: WallTime?, _ postmaster: Postmaster, by deadline: Moment) async {
        let number = reloads
        do throws(SQLError) {
            let connection = try await workConnection(by: deadline)
            let read = try await connection.query(Self.lastReload, by: deadline).first?[0]
            guard read != reloadWatch.last, let server = try? await server() else { return }
            var found = try await RunningSettings.pendingRestart(
                ConfiguredValues(files: server.files, programs: programs), connection, by: deadline)
            // A restart or reload by this agent has come meanwhile; it checks for itself.
            guard number == reloads, self.postmaster?.pid == postmaster.pid else { return }
            (reloadWatch.noticed, reloadWatch.last) = (reloaded, read)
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

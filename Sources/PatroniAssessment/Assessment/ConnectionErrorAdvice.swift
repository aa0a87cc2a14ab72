// Advice for a connection that PostgreSQL rejected, selected by the error message.

import PatroniClusterModel
import PatroniDiagnostics

enum ConnectionErrorAdvice {
    /// Returns advice for an error that affects all clients, or nil if the message is not recognized.
    static func forErrorAffectingClients(
        _ message: String, cause: WriteReport.RefusalCause, on member: MemberName, restartHint: String
    )
        -> String?
    {
        func has(_ part: String) -> Bool { message.contains(part) }
        if has("too many clients") {
            return
                """
                All connection slots are in use, including those reserved for superusers. On \(member), find client \
                backends with \"ps -ef\" and terminate some with \"kill PID\" (never \"kill -9\"). Then add a \
                connection pooler.
                """
        }
        if cause == .connectionLimit || has("connection slots") {
            return "Terminate unneeded sessions with pg_terminate_backend(), or add a connection pooler."
        }
        if has("could not open shared memory segment") {
            return
                """
                The shared memory files in /dev/shm were removed. Restart PostgreSQL on \(member)\(restartHint). If \
                systemd removed them, set RemoveIPC=no in logind.conf.
                """
        }
        if has("lock timeout") {
            return "A system catalog is locked on \(member). Find the blocking session in pg_locks."
        }
        if has("the database system is") {
            return Assessment.checkLogIfPersistent(on: member)
        }
        return nil
    }

    /// Returns advice for an error that might affect only the agent's role or database.
    static func forAgentLoginError(_ message: String, on platform: PlatformAdvice) -> String {
        if message.contains("pg_hba.conf") {
            return "\(platform.addAccessRule) A list for the role, such as pg_hba_primary, replaces pg_hba."
        }
        if message.contains("password") { return platform.correctPassword }
        return
            """
            Check that the agent's superuser role and database exist and allow connections. Also check the settings of \
            that role and database.
            """
    }
}

// Advice for a connection that PostgreSQL rejected, selected by the error message.

import PatroniClusterModel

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
                "Not even superusers get in, psql neither. On \(member), end sessions with kill PID (never kill -9): ps -ef shows them as \"postgres: …\". Then put a pooler in front of it."
        }
        if cause == .connectionLimit || has("connection slots") {
            return "End sessions that are not needed (pg_terminate_backend), or put a pooler in front of it."
        }
        if has("could not open shared memory segment") {
            return
                "Restart PostgreSQL on \(member)\(restartHint). Its files in /dev/shm were removed. If systemd removed them, set RemoveIPC=no in logind.conf."
        }
        if has("lock timeout") { return "A system catalog is locked on \(member). Find the session in pg_locks." }
        if has("the database system is") {
            return "Wait some seconds. If it stays so, read the server's log on \(member)."
        }
        return nil
    }

    /// Returns advice for an error that might affect only the agent's role or database.
    static func forAgentLoginError(_ message: String) -> String {
        if message.contains("pg_hba.conf") {
            return
                "Allow the agent's connection in postgresql.pg_hba in the member's patroni.yml, and reload patroni. If that file has no pg_hba, use patronictl edit-config."
        }
        if message.contains("password") {
            return "Correct the superuser password in the member's patroni.yml, and reload patroni."
        }
        return "Check the agent's superuser role, its database and their settings."
    }
}

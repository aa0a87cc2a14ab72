// Makes PgBouncer admit the clients that the primary admits.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniHTTP
import PatroniPlatform
import PatroniPostgres
import PatroniSupport

actor AccessMirror {
    /// PgBouncer keeps clients logged in whose password has been rotated. Superusers and replication roles are therefore
    /// left out.
    static let query = """
        SELECT (SELECT json_object_agg(rolname, rolpassword) FROM pg_authid
          WHERE rolcanlogin AND NOT rolsuper AND NOT rolreplication AND rolpassword LIKE 'SCRAM-SHA-256$%'
           AND coalesce(rolvaliduntil > now(), true) AND rolname !~ '[[:cntrl:]]') AS roles,
         (\(ClientRules.query)) AS rules,
         (SELECT json_agg(pid::text) FROM pg_stat_activity JOIN pg_database ON pg_database.oid = datid
          WHERE NOT (datallowconn AND has_database_privilege(usesysid, datid, 'CONNECT'))) AS revoked,
         (SELECT json_agg(pid::text) FROM pg_stat_activity WHERE \(isDump)) AS dumps
        """
    private static let isDump = "application_name = 'pg_dump'"
    /// The primary logs every rejected login.
    private static let retryInterval = Duration.seconds(60)

    private let settings: PoolerSettings
    private let files: StateFiles
    private let local: ServerSession
    private let pgBouncer: PgBouncer
    private let time: any TimeSource
    private let log: Logger
    private var remote: ServerSession?
    private var refusal: (member: PoolerMember, at: Moment)?
    private var secrets: [String: String] = [:]
    private var addressesByHostName: [String: [IPAddress]] = [:]
    private var hostsExpireAt = Moment(nanoseconds: 0)

    init(_ settings: PoolerSettings, local: ServerSession, pgBouncer: PgBouncer, log: Logger) {
        (self.settings, files, self.local) = (settings, StateFiles(settings), local)
        (self.pgBouncer, time, self.log) = (pgBouncer, pgBouncer.time, log)
    }

    /// Copies the rules of `primary`, which is nil if it is the local server. On a database node, it copies the roles too.
    /// Returns nil if the files are unchanged, and otherwise the roles whose password has changed or expired.
    func copyRoles(of primary: PoolerMember?) async throws(MirrorError) -> Set<String>? {
        let (row, source) = try await query(primary)
        if source.member == primary { await closeUnfitConnections(listedIn: row, on: source) }
        let rules = (try? JSON.parse(row["rules"] ?? ""))?.array ?? []
        // If a line is invalid, PostgreSQL keeps its previous rules.
        let keepsRules = await offPool { [files] in
            !ClientRules.areValid(rules) && (try? FileReading.text(files.clientRules))?.isEmpty == false
        }
        var hasChanged = false
        if !keepsRules {
            let text = ClientRules.text(
                of: rules, interfaces: InterfaceAddress.all, addressesByHostName: await resolveHosts(in: rules))
            hasChanged = try await StateFiles.update(files.clientRules, to: text)
        }
        guard settings.hasLocalServer else { return hasChanged ? [] : nil }
        let roles = (try? JSON.parse(row["roles"] ?? "{}"))?.object?.pairs ?? []
        let current = Dictionary(roles.map { ($0.key, $0.value.string ?? "") }) { $1 }
        let previous = await offPool { [files] in (try? FileReading.text(files.roles, limit: 1 << 28)) ?? "" }
        if try await StateFiles.update(files.roles, to: UserList.text(secrets: current, previous: previous)) {
            hasChanged = true
        }
        defer { secrets = current }
        return hasChanged ? Set(secrets.filter { current[$0.key] != $0.value }.keys) : nil
    }

    /// The local server is queried instead of a primary that does not admit this node's superuser.
    private func query(_ primary: PoolerMember?) async throws(MirrorError) -> (SQLRow, ServerSession) {
        let isRefused = refusal.map { $0.member == primary && time.now - $0.at < Self.retryInterval } == true
        let member = isRefused || settings.agentConfiguration ?? settings.authUser == nil ? nil : primary
        if remote?.member != member {
            await exchange(&remote, with: member.map { ServerSession(to: $0, settings, time: time) })?.close()
        }
        let source = remote ?? local
        do throws(MirrorError) { return (try await source.firstRow(of: Self.query), source) } catch {
            guard settings.hasLocalServer, let member, let failure = error.connectFailure,
                ![.noServerListening, .startingOrStopping, .tooManyConnections, .timedOut].contains(failure),
                await SocketStream.probe(member.server, within: .seconds(2)) == nil
            else { throw error }
            if exchange(&refusal, with: (member, time.now))?.member != member {
                log.warning("reading the roles and pg_hba from the local server instead of the primary: \(error)")
            }
            return try await query(primary)
        }
    }

    /// PostgreSQL checks the privilege to connect only at the login, which a pooled connection has already passed.
    /// pg_dump relies on session settings. Without them, it omits rows or writes a dump that cannot be restored.
    private func closeUnfitConnections(listedIn row: SQLRow, on primary: ServerSession) async {
        func pids(_ column: String) -> [String] {
            (try? JSON.parse(row[column] ?? ""))?.array?.compactMap(\.string) ?? []
        }
        let (revoked, dumps) = (pids("revoked"), pids("dumps"))
        guard !(revoked + dumps).isEmpty, let servers = try? await pgBouncer.poolsAndServers().servers else { return }
        let stale = servers.filter { revoked.contains($0["remote_pid"] ?? "") && $0["close_needed"] != "1" }
        for database in stale.compactMap({ $0["database"] }).unique { try? await pgBouncer.reconnect(to: database) }
        for pid in servers.compactMap({ $0["remote_pid"] }).filter(dumps.contains) {
            let sql = "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE pid = \(pid) AND \(Self.isDump)"
            guard (try? await primary.firstRow(of: sql)) != nil else { continue }
            log.warning(
                "terminated pg_dump, which cannot write a correct dump through PgBouncer. HINT: Use PostgreSQL's port.")
        }
    }

    /// As in PostgreSQL, a name that cannot be resolved matches no client, and only the resolver limits the time.
    private func resolveHosts(in rules: [JSON]) async -> [String: [IPAddress]] {
        let names = ClientRules.hostNames(in: rules)
        if time.now >= hostsExpireAt || Set(names) != Set(addressesByHostName.keys) {
            addressesByHostName = [:]
            for name in names {
                let found = await HostResolver.addresses(of: name, by: .distantFuture, time: time)
                addressesByHostName[name] = found.sorted().compactMap { IPAddress($0) }
            }
            hostsExpireAt = time.now + .seconds(10)
        }
        return addressesByHostName
    }
}

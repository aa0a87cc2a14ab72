// The controller's superuser connection to one PostgreSQL server.

import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniPostgres
import PatroniSupport
import SystemPackage

struct MirrorError: Error, CustomStringConvertible {
    var description: String
    /// Nil unless the connection could not be opened.
    var connectFailure: SQLError.ConnectFailure?
}

actor ServerSession {
    /// Nil for the server on this node.
    let member: PoolerMember?
    private let settings: PoolerSettings
    private let time: any TimeSource
    private var connection: SQLConnection?

    init(to member: PoolerMember?, _ settings: PoolerSettings, time: any TimeSource) {
        (self.member, self.settings, self.time) = (member, settings, time)
    }

    /// Opens the connection if necessary.
    func firstRow(of query: String) async throws(MirrorError) -> SQLRow {
        let deadline = time.now + .seconds(5)
        let login = await connection?.isOpen == true ? nil : try await login()
        let row: SQLRow?
        do throws(SQLError) {
            if let login { connection = try await SQLConnection.open(login, by: deadline, time: time) }
            row = try await connection?.query(query, by: deadline).first
        } catch {
            guard case .cannotConnect(let failure, _) = error else { throw MirrorError(description: "\(error)") }
            throw MirrorError(description: "\(error)", connectFailure: failure)
        }
        guard let row else { throw MirrorError(description: "the query returned no row") }
        return row
    }

    func close() async { await exchange(&connection, with: nil)?.close() }

    /// The agent's configuration is read for each connection, because its passwords can be rotated.
    private func login() async throws(MirrorError) -> ConnectionString {
        var login: ConnectionString = [
            "host": settings.localSocketDirectory ?? "", "port": String(settings.postgresPort), "user": "postgres",
            "dbname": "postgres",
        ]
        do throws(ConfigurationError) {
            let agent = try await offPool { [settings] () throws(ConfigurationError) in try settings.loadAgent() }
            login = agent?.postgres.agentConnection ?? login
        } catch { throw MirrorError(description: "\(error)") }
        if let member {
            (login["host"], login["hostaddr"], login["port"]) = (
                member.host, member.server.host, String(member.server.port)
            )
        }
        if let user = settings.authUser {
            let list = await offPool { [settings] in (try? FileReading.text(StateFiles(settings).roles)) ?? "" }
            (login["user"], login["password"]) = (user, UserList.secret(of: user, in: list))
            (login["sslrootcert"], login["sslmode"]) = (
                settings.caFile?.string, settings.caFile.map { _ in "verify-ca" }
            )
        }
        login["application_name"] = "pooler"
        return login
    }
}

extension PoolerSettings {
    /// This call blocks.
    func loadAgent() throws(ConfigurationError) -> AgentConfiguration? {
        guard let agentConfiguration else { return nil }
        let loader = ConfigurationLoader(path: agentConfiguration, environment: ProcessEnvironment.read())
        return try LayeredConfiguration(loader: loader, loaded: try loader.load(), at: .current).local
    }
}

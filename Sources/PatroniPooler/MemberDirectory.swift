// Finds the cluster's members, and reads their roles from the REST API.

import PatroniClusterModel
import PatroniConfiguration
import PatroniHTTP
import PatroniPlatform
import PatroniSupport

struct PoolerMember: Sendable, Hashable {
    /// The host as the member or the settings name it.
    var host: String
    /// The host is an IP address.
    var server: Endpoint
    var apiURL: String
}

struct MemberDirectory: Sendable {
    /// A request to an overloaded member can take several seconds.
    private static let requestTimeout = Duration.seconds(10)

    private let settings: PoolerSettings
    private let transport: HTTPTransport
    private let scheme: String
    private let localURL: String
    private let time: any TimeSource

    init(_ settings: PoolerSettings, agent: AgentConfiguration?, time: any TimeSource) throws(HTTPFailure) {
        var tls = ClientTLSSettings()
        // Only the issuer identifies a member, because the addresses of pods change.
        (tls.caFile, tls.verifiesHostname) = (settings.caFile, false)
        transport = try HTTPTransport(tls: agent?.apiClient.tls ?? tls, time: time, checkingFilesEvery: .seconds(2))
        scheme = agent.map { $0.restAPI.tls != nil } ?? (settings.caFile != nil) ? "https" : "http"
        let local = Endpoint(host: settings.listenHost ?? "127.0.0.1", port: settings.restAPIPort)
        localURL = "\(scheme)://\(agent?.restAPI.connectAddress ?? local)"
        (self.settings, self.time) = (settings, time)
    }

    /// A name can have several addresses, as a headless Service has. One that cannot be resolved keeps its `known` members.
    func members(on hosts: [String], known: [PoolerMember]) async -> [PoolerMember] {
        var members: [PoolerMember] = []
        for host in hosts {
            let found = await addresses(of: host).map {
                PoolerMember(
                    host: host, server: Endpoint(host: $0, port: settings.postgresPort),
                    apiURL: "\(scheme)://\(Endpoint(host: $0, port: settings.restAPIPort))")
            }
            members += found.isEmpty ? known.filter { $0.host == host } : found
        }
        return members
    }

    /// Queries the local agent, and the known members if that fails.
    func listMembers(known: [PoolerMember]) async throws(HTTPFailure) -> [PoolerMember] {
        var failure = HTTPFailure.connectionBroken("the REST API lists no members")
        for url in ([localURL] + known.map(\.apiURL)).unique {
            do throws(HTTPFailure) {
                let response = try await transport.send(HTTPRequest(.get, url + "/cluster"), by: time.now + .seconds(2))
                let members = await members(in: response.json?["members"]?.array ?? [], known: known)
                if !members.isEmpty { return await members + unlistedPoolers(among: known, listed: members) }
            } catch { failure = error }
        }
        throw failure
    }

    /// Returns when the member's role differs from `last`, or after a second. Patroni and earlier releases respond
    /// immediately, as to `/leader`.
    func nextReport(of member: PoolerMember, after last: ServerReport) async -> ServerReport {
        let isLeader = if case .leader = last { true } else { false }
        let request = HTTPRequest(.get, "\(member.apiURL)/leader-change?leader=\(isLeader)")
        guard let response = try? await transport.send(request, by: time.now + Self.requestTimeout) else {
            return await isRefused(member) ? .noAgent : .unreachable
        }
        // The lock alone does not show that the promotion is complete. The start time comes from PostgreSQL itself.
        guard let status = response.json, status["state"] == "running",
            let startTime = status["postmaster_start_time"]?.string
        else { return .notRunning }
        switch (status["role"]?.string.flatMap(MemberRole.init(rawValue:)), response.isSuccess) {
        case (.primary, true), (.standbyLeader, true):
            return .leader(startTime: startTime, timeline: status["timeline"]?.int ?? 0)
        case (.primary, false): return .primaryWithoutLock
        default: return .replica
        }
    }

    private func members(in list: [JSON], known: [PoolerMember]) async -> [PoolerMember] {
        var members: [PoolerMember] = []
        for entry in list {
            guard let host = entry["host"]?.string, let url = entry["api_url"]?.string else { continue }
            let port = entry["port"]?.int.map { Int($0) } ?? settings.postgresPort
            let base = url.split(separator: "/", omittingEmptySubsequences: false).prefix(3).joined(separator: "/")
            let found = await addresses(of: host).map {
                PoolerMember(host: host, server: Endpoint(host: $0, port: port), apiURL: base)
            }
            members += found.isEmpty ? known.filter { $0.host == host } : Array(found.prefix(1))
        }
        return members
    }

    /// A node whose agent is stopped is not listed, but its PgBouncer still has clients.
    private func unlistedPoolers(among known: [PoolerMember], listed: [PoolerMember]) async -> [PoolerMember] {
        var running: [PoolerMember] = []
        for member in known where !listed.contains(where: { $0.host == member.host }) {
            let controller = Endpoint(host: member.server.host, port: settings.port)
            if await SocketStream.probe(controller, within: .seconds(2)) == nil { running.append(member) }
        }
        return running
    }

    private func isRefused(_ member: PoolerMember) async -> Bool {
        let authority = member.apiURL.split(separator: "/").dropFirst().first.map(String.init) ?? ""
        let port = Endpoint.splitHostAndPort(authority, defaultPort: settings.restAPIPort)?.port ?? settings.restAPIPort
        let error = await SocketStream.probe(Endpoint(host: member.server.host, port: port), within: .seconds(1))
        return if case .notListening = error { true } else { false }
    }

    private func addresses(of host: String) async -> [String] {
        await HostResolver.addresses(of: host, by: time.now + .seconds(2), time: time)
    }
}

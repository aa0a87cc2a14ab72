// Authorizes requests to protected routes by allowlist, client certificate and password, in this order. Most read-only
// routes are not protected.

import PatroniClusterModel
import PatroniConfiguration
import PatroniHTTP
import PatroniPlatform
import PatroniSupport

/// The access checks that the `restapi` settings require.
struct AccessControl: Sendable {
    private let hasAllowlist: Bool
    private let allowedNetworks: [IPNetwork]
    private let allowedHostNames: [String]
    private let allowlistIncludesMembers: Bool
    private let hasNoChecks: Bool
    private let requiresCertificate: Bool
    /// The accepted values of the `Authorization` header after `Basic `. Empty if no password is required.
    private let acceptedAuthorizations: [String]
    private let time: any TimeSource

    init(_ settings: RestAPISettings, time: any TimeSource) {
        allowedNetworks = settings.allowlist.compactMap(IPNetwork.init)
        allowedHostNames = settings.allowlist.filter { IPNetwork($0) == nil && !$0.contains("/") }
        allowlistIncludesMembers = settings.allowlistIncludesMembers
        requiresCertificate = settings.tls.map { $0.verifyClient != .none } ?? false
        acceptedAuthorizations =
            settings.credentials.map { login in
                [login.password, settings.alternatePassword].compactMap(\.self).map {
                    Base64.encode("\(login.username):\($0)")
                }
            } ?? []
        self.time = time
        hasAllowlist = !settings.allowlist.isEmpty
        hasNoChecks = settings.hasNoAccessControl
    }

    /// Whether clients must present a password or a certificate. An IP allowlist alone does not count as
    /// authentication.
    var authenticatesClients: Bool { requiresCertificate || !acceptedAuthorizations.isEmpty }

    /// Returns an error for each invalid allowlist entry. Such entries match no client.
    static func allowlistErrors(_ allowlist: [String]) -> [String] {
        allowlist.filter { IPNetwork($0) == nil && $0.contains("/") }.map { entry in
            """
            invalid value \"\(entry)\" for setting \"restapi.allowlist\": expected an IP address, a network such as \
            10.0.0.0/8, or a host name
            """
        }
    }

    /// Returns the error response, or nil if the client is authorized. If `countsMembers` is false,
    /// `allowlist_include_members` is ignored (API-028), and so is the restriction that applies if no check is configured.
    func accessDeniedResponse(
        _ request: ServerRequest, members: [Member], countsMembers: Bool = true
    ) async -> ServerResponse? {
        if hasNoChecks {
            guard countsMembers, !Self.isThisHost(request.clientAddress),
                await !isAllowed(request.clientAddress, members)
            else { return nil }
            return .text(
                403,
                """
                Access is denied: without authentication, only this host and the members can make this request. HINT: Set \
                "restapi.authentication", or list \(request.clientAddress) and the members' addresses in "restapi.allowlist".
                """)
        }
        let checksMembers = allowlistIncludesMembers && countsMembers
        if hasAllowlist || checksMembers {
            guard await isAllowed(request.clientAddress, checksMembers ? members : []) else {
                return .text(403, "Access is denied")
            }
        }
        return authenticationFailure(of: request)
    }

    /// Returns the error response if the client lacks the certificate or the password. The request's body is not used.
    func authenticationFailure(of request: ServerRequest) -> ServerResponse? {
        if requiresCertificate, !request.hasClientCertificate { return .text(403, "client certificate required") }
        if acceptedAuthorizations.isEmpty { return nil }
        guard let header = request.header("authorization") else { return unauthorized("no auth header received") }
        guard header.hasPrefix("Basic "),
            acceptedAuthorizations.contains(where: { header.dropFirst(6).equalsInConstantTime($0) })
        else {
            return unauthorized("not authenticated")
        }
        return nil
    }

    private func unauthorized(_ text: String) -> ServerResponse {
        .text(401, text, headers: [("WWW-Authenticate", "Basic realm=\"Patroni\"")])
    }

    private static func isThisHost(_ client: String) -> Bool {
        guard let client = IPAddress(client) else { return false }
        return InterfaceAddress.all.contains { $0.address == client }
            || IPNetwork("127.0.0.0/8")?.contains(client) == true
    }

    private func isAllowed(_ client: String, _ members: [Member]) async -> Bool {
        guard let client = IPAddress(client) else { return false }
        if allowedNetworks.contains(where: { $0.contains(client) }) { return true }
        let deadline = time.now + .seconds(2)
        let names = allowedHostNames + members.compactMap { $0.apiURL.flatMap(MemberURL.init)?.host }
        for name in names {
            for address in await HostResolver.addresses(of: name, by: deadline, time: time)
            where IPAddress(address) == client {
                return true
            }
        }
        return false
    }
}

// The client of the join service. It sends the token's secret only after it has verified the server.

import PatroniClusterModel
import PatroniConfiguration
import PatroniHTTP
import PatroniPlatform
import PatroniSupport

struct JoinClient: Sendable {
    let door: Endpoint
    let token: JoinToken
    let host: Host
    /// How long an unreachable service is retried. The service restarts whenever a token is created.
    var timeout = Duration.seconds(5)

    func invitation(asWitness: Bool) async throws(MachineFailure) -> Invitation {
        let authority = try await authority()
        if !token.requiresServiceCertificate {
            host.say(
                "WARNING: This token was created by an earlier version, so \(door) can be verified only as a node of the "
                    + "cluster, not as its join service.")
        }
        let response = try await send(.get, asWitness ? "invitation?witness&csr" : "invitation", trusting: authority)
        guard var invitation = Invitation(response.json) else {
            throw MachineFailure(
                "could not parse the response of \(door)\nHINT: Install the same version of patroni-swift on both nodes."
            )
        }
        invitation.files[SetupPlan.authority] = authority
        try invitation.validate()
        return invitation
    }

    /// Adds a key and a certificate for it to the plan of a witness.
    func addingCertificate(to witness: MachineRecord) async throws(MachineFailure) -> MachineRecord {
        // The join service of an earlier version cannot sign, and sends the CA key instead. `WitnessRenewal` deletes it later.
        guard var plan = witness.plan, plan.files[SetupPlan.authorityKey] == nil else { return witness }
        let request = try await SigningRequest(host.tools)
        let body: JSON = [
            "name": .string(witness.name), "address": .string(witness.address), "request": .string(request.text),
        ]
        let response = try await send(.post, "certificate", body: body, trusting: try await authority())
        guard let identity = await request.identity(with: response.text, host.tools) else {
            throw MachineFailure("\(door) did not return a certificate for this node's key")
        }
        plan.files[host.layout.memberIdentity.fileName] = identity
        var certified = witness
        certified.stage = .settingUp(plan)
        return certified
    }

    /// Fetches the CA certificate from the unverified server, and checks it against the hash in the token.
    private func authority() async throws(MachineFailure) -> String {
        var tls = ClientTLSSettings()
        tls.verifiesServer = false
        let request = HTTPRequest(
            .get, "https://\(door)/authority", headers: [("Authorization", "Bearer \(token.name)")])
        let text = try await send(request, tls).text
        guard let authority = try? await CertificateAuthority.first(in: text, host.tools),
            authority.hash == token.authorityHash
        else {
            throw MachineFailure(
                "\(door) does not belong to the cluster that made this token, and was told no secret: check the "
                    + "address, and that the token was copied whole")
        }
        return authority.pem
    }

    /// Sends a request with the token's secret.
    private func send(_ method: HTTPRequest.Method, _ path: String, body: JSON? = nil, trusting authority: String)
        async throws(MachineFailure) -> HTTPAnswer
    {
        var tls = ClientTLSSettings()
        tls.authoritiesText = Array(authority.utf8)
        tls.verifiesHostname = token.requiresServiceCertificate
        let server = Endpoint(host: CertificateSubject.joinServiceName, port: door.port)
        let request = HTTPRequest(
            method, "https://\(tls.verifiesHostname ? server : door)/\(path)",
            headers: [("Authorization", "Bearer \(token.secret)")], body: body.map { Array($0.text().utf8) })
        return try await send(request, tls)
    }

    private func send(_ request: HTTPRequest, _ tls: ClientTLSSettings) async throws(MachineFailure) -> HTTPAnswer {
        let http = try MachineFailure.catching {
            try HTTPTransport(tls: tls, addresses: [CertificateSubject.joinServiceName: door.host], time: host.time)
        }
        let deadline = host.time.now + timeout
        return try await eventually(within: AuthRateLimiter.maximumDelay + timeout) { () throws(MachineFailure) in
            let answer: HTTPAnswer
            do throws(HTTPFailure) {
                answer = try await http.send(request, by: host.time.now + .seconds(30), maximumBody: 1 << 20)
            } catch {
                if case .tls = error {
                    throw MachineFailure(
                        "could not verify that \(door) is the cluster's join service, so the token's secret was not "
                            + "sent: \(error)\nHINT: Check the address, and the clocks of both nodes.", isFinal: true)
                }
                throw MachineFailure(
                    "\(error). The door is open only while a token is valid, and only on the machine that made it: "
                        + "run patroni token there, and let port \(door.port) through its firewall",
                    isFinal: host.time.now >= deadline)
            }
            switch answer.status {
            case 200: return answer
            case 429: throw MachineFailure("\(door) has seen wrong tokens from this address: repeat this in a minute")
            case 403:
                throw MachineFailure(
                    "\(door) does not know this token, or it has ended: patroni token there prints a new one",
                    isFinal: true)
            default:
                throw MachineFailure("\(door) rejected the join request: \(answer.text.prefix(500))", isFinal: true)
            }
        }
    }
}

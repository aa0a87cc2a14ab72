// Asks a cluster's door for an invitation, and shows the secret only to a door that the token's authority has signed.

import PatroniConfiguration
import PatroniCore
import PatroniHTTP
import PatroniPlatform

struct JoinClient: Sendable {
    let door: Endpoint
    let token: JoinToken
    let host: Host
    /// How long a door that does not answer is asked again: each new token restarts it.
    var patience = Duration.seconds(5)

    func invitation(asWitness: Bool) async throws(MachineFailure) -> Invitation {
        var tls = ClientTLSSettings()
        tls.verifiesServer = false
        let shown = try await get("authority", token.name, tls).text
        guard let authority = try? await CertificateAuthority.first(in: shown, host.tools),
            authority.hash == token.authorityHash
        else {
            throw MachineFailure(
                "\(door) does not belong to the cluster that made this token, and was told no secret: check the "
                    + "address, and that the token was copied whole")
        }
        tls = ClientTLSSettings()
        tls.authoritiesText = Array(authority.pem.utf8)
        // The authority signs this cluster's machines alone, so any name of the machine will do.
        tls.verifiesHostname = false
        let answer = try await get(asWitness ? "invitation?witness" : "invitation", token.secret, tls)
        guard let invitation = Invitation(answer.json) else {
            throw MachineFailure("\(door) answers in an unknown form: install the same version on both machines")
        }
        return invitation
    }

    /// The join service sends the CA key, with which a witness signs its own certificate.
    func addingCertificate(to witness: MachineRecord) async throws(MachineFailure) -> MachineRecord { witness }

    private func get(_ path: String, _ word: String, _ tls: ClientTLSSettings) async throws(MachineFailure)
        -> HTTPAnswer
    {
        let http = try MachineFailure.catching { try HTTPTransport(tls: tls, time: host.time) }
        let request = HTTPRequest(.get, "https://\(door)/\(path)", headers: [("Authorization", "Bearer \(word)")])
        let givesUp = host.time.now + patience
        return try await eventually(within: AuthRateLimiter.longestWait + patience) { () throws(MachineFailure) in
            let answer: HTTPAnswer
            do throws(HTTPFailure) {
                answer = try await http.send(request, by: host.time.now + .seconds(30), maximumBody: 1 << 20)
            } catch {
                if case .tls = error {
                    throw MachineFailure("\(error). Check the address, and both machines' clocks", isFinal: true)
                }
                throw MachineFailure(
                    "\(error). The door is open only while a token is valid, and only on the machine that made it: "
                        + "run patroni token there, and let port \(door.port) through its firewall",
                    isFinal: host.time.now >= givesUp)
            }
            switch answer.status {
            case 200: return answer
            case 429: throw MachineFailure("\(door) has seen wrong tokens from this address: repeat this in a minute")
            case 403:
                throw MachineFailure(
                    "\(door) does not know this token, or it has ended: patroni token there prints a new one",
                    isFinal: true)
            default: throw MachineFailure("\(door) can't invite: \(answer.text.prefix(500))", isFinal: true)
            }
        }
    }
}

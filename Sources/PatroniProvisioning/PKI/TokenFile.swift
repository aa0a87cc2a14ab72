// The join tokens that this node has issued, with their expiry times.

import PatroniPlatform
import PatroniSupport

struct TokenFile: Sendable {
    typealias Entry = (token: JoinToken, ends: WallTime)

    let host: Host

    /// The unexpired tokens, oldest first. If the file is unreadable, the list is empty and the join service does not
    /// listen.
    var validTokens: [Entry] {
        let rows = (try? JSON.parse(try FileReading.bytes(host.layout.tokensFile)))?.array ?? []
        let now = host.time.wallTime
        return rows.compactMap { row in
            guard let text = row["token"]?.string, let token = try? JoinToken(text), let ends = row["ends"]?.wallTime,
                now < ends
            else { return nil }
            return (token, ends)
        }
    }

    func add(lifetime: Duration) async throws(NodeError) -> Entry {
        let hash = try await CertificateAuthority.firstCertificate(
            in: try OwnedFile.read(host.layout.caCertificate), host.tools
        ).hash
        let token = JoinToken(
            caHash: hash, publicID: JoinToken.verifiedServicePrefix + (try await host.tools.randomSecret(bytes: 5)),
            secret: try await host.tools.randomSecret())
        let new: Entry = (token, host.time.wallTime + lifetime)
        let rows = (validTokens + [new]).map { entry -> JSON in
            ["token": .string("\(entry.token)"), "ends": .string(entry.ends.iso8601())]
        }
        try OwnedFile.write(host.layout.tokensFile, JSON.array(rows).text() + "\n", for: .owner)
        return new
    }

    func revokeAll() throws(NodeError) { try OwnedFile.remove(host.layout.tokensFile) }
}

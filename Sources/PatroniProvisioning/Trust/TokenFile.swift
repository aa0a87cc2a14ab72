// The join tokens that this node has issued, with their expiry times.

import PatroniPlatform
import PatroniSupport

struct TokenFile: Sendable {
    typealias Entry = (token: JoinToken, ends: WallTime)

    let host: Host

    /// The unexpired tokens, oldest first. An unreadable file yields none, which keeps the join service closed.
    var valid: [Entry] {
        let rows = (try? JSON.parse(try FileReading.bytes(host.layout.tokens)))?.array ?? []
        let now = host.time.wallTime
        return rows.compactMap { row in
            guard let text = row["token"]?.string, let token = try? JoinToken(text), let ends = row["ends"]?.wallTime,
                now < ends
            else { return nil }
            return (token, ends)
        }
    }

    func add(life: Duration) async throws(MachineFailure) -> Entry {
        let hash = try await CertificateAuthority.first(in: try OwnedFile.read(host.layout.authority), host.tools).hash
        let token = JoinToken(
            authorityHash: hash, name: JoinToken.verifiedServicePrefix + (try await host.tools.secret(bytes: 5)),
            secret: try await host.tools.secret())
        let new: Entry = (token, host.time.wallTime + life)
        let rows = (valid + [new]).map { entry -> JSON in
            ["token": .string("\(entry.token)"), "ends": .string(entry.ends.iso8601())]
        }
        try OwnedFile.write(host.layout.tokens, JSON.array(rows).text() + "\n", for: .owner)
        return new
    }

    func revokeAll() throws(MachineFailure) { try OwnedFile.remove(host.layout.tokens) }
}

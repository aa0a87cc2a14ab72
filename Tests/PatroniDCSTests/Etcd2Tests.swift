// etcd's old API beside Patroni: the same keys with the same conditions, and each respects the other's lock.
// Facts: DCS-062, DCS-063, DCS-064, DCS-065, DCS-066, DCS-067, DCS-068, DCS-069.

import PatroniClusterModel
import PatroniConfiguration
import PatroniHTTP
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import Testing

@testable import PatroniDCS

@Suite struct Etcd2Tests {
    /// What Patroni sends: a request to `/v2/keys`, its fields in the address.
    private func ask(
        _ bench: StoreBench, _ method: HTTPRequest.Method, _ key: String, _ fields: String = ""
    ) async throws -> JSON {
        guard case .etcd(let settings) = bench.settings else { throw DCSError(.protocolViolation, "not etcd") }
        let url = "http://\(settings.endpoints[0])/v2/keys/service/\(bench.scope)/\(key)?\(fields)"
        return try JSON.parse(try await HTTPTransport().send(HTTPRequest(method, url), by: bench.soon()).body)
    }

    @Test func `one lock for Patroni and for us`() async throws {
        let bench = try await StoreBench(.etcd)
        let ours = try await bench.store("ours", ttl: .seconds(60))
        let taken = try await ask(bench, .put, "leader", "value=theirs&ttl=60&prevExist=false")
        #expect(taken["node"]?["value"] == "theirs")
        #expect(await ours.acquireLeader(by: bench.soon()) == .lostTo("theirs"))
        _ = try await ask(bench, .delete, "leader", "prevValue=theirs")

        #expect(await ours.acquireLeader(by: bench.soon()).outcome == .held)
        let refused = try await ask(bench, .put, "leader", "value=theirs&ttl=60&prevExist=false")
        #expect(refused["errorCode"] == 105)
        let node = try await ask(bench, .get, "leader")["node"]
        #expect(node?["value"] == "ours" && (1...60).contains(node?["ttl"]?.int ?? 0))
        #expect(await ours.renewLeader(by: bench.soon()).outcome == .held)
        #expect(await ours.releaseLeader(position: nil, by: bench.soon()).isWritten)
        #expect(try await ask(bench, .get, "leader")["errorCode"] == 100)
        await ours.close()
    }

    @Test func `each reads what the other has written, and old versions are refused`() async throws {
        let bench = try await StoreBench(.etcd)
        let ours = try await bench.store("ours", ttl: .seconds(60))
        #expect(await ours.publishMember(["state": "running"], by: bench.soon()).isWritten)
        let member = try await ask(bench, .get, "members/ours")["node"]
        #expect(member?["value"] == #"{"state":"running"}"# && member?["ttl"] != nil)

        _ = try await ask(bench, .put, "config", #"value={"ttl":30}"#.urlQuoted)
        let stored = try #require(try await ours.readLatestCluster(by: bench.soon()).configuration)
        #expect(stored.values == ["ttl": 30])
        _ = try await ask(bench, .put, "config", #"value={"ttl":31}"#.urlQuoted)
        #expect(await ours.writeConfiguration(["ttl": 32], ifVersion: stored.version, by: bench.soon()) == .conflict)

        #expect(
            await ours.writeSync(SyncState(leader: "ours", standbys: []), ifVersion: nil, by: bench.soon()).isWritten)
        let sync = try #require(try await ask(bench, .get, "sync")["node"]?["modifiedIndex"]?.int)
        #expect(try await ask(bench, .put, "sync", "value=x&prevIndex=\(sync - 1)")["errorCode"] == 101)

        #expect(await ours.claimInitialize(by: bench.soon()).isWritten)
        #expect(try await ask(bench, .put, "initialize", "value=&prevExist=false")["errorCode"] == 105)
        await ours.close()
    }
}

extension String {
    fileprivate var urlQuoted: String {
        replacing("{", with: "%7B").replacing("}", with: "%7D").replacing("\"", with: "%22")
    }
}

// Several addresses: each is asked, also behind one that says nothing.

import Glibc
import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import TestSupport
import Testing

@testable import PatroniPostgres
@testable import PatroniSupport

/// Takes connections and never says a word, as a server on a dead disk does.
private final class SilentHost: Sendable {
    let port: Int
    private let descriptor: Int32

    init() throws {
        descriptor = socket(AF_INET, Int32(SOCK_STREAM.rawValue), 0)
        var address = sockaddr_in()
        address.sin_family = sa_family_t(AF_INET)
        address.sin_addr.s_addr = in_addr_t(0x7F00_0001).bigEndian
        var size = socklen_t(MemoryLayout<sockaddr_in>.size)
        let fd = descriptor
        let isBound = withUnsafeMutablePointer(to: &address) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                bind(fd, $0, size) == 0 && listen(fd, 16) == 0 && getsockname(fd, $0, &size) == 0
            }
        }
        try #require(isBound)
        port = Int(in_port_t(bigEndian: address.sin_port))
    }

    deinit { close(descriptor) }
}

@Suite("Silent hosts", .fewAtATime) struct SilentHostTests {
    @Test func `each address is an attempt of its own`() {
        let two: ConnectionString = ["host": "127.0.0.1, 127.0.0.2", "port": "1,2", "user": "u"]
        #expect(
            two.splitByAddress() == [
                ["host": "127.0.0.1", "port": "1", "user": "u"], ["host": "127.0.0.2", "port": "2", "user": "u"],
            ])
        for whole: ConnectionString in [[:], ["host": "/run"], ["host": "a,b", "port": "1,2,3"], ["service": "s"]] {
            #expect(whole.splitByAddress() == [whole])
        }
        let names = ConnectionString(["host": "localhost", "port": "1"]).splitByAddress()
        #expect(!names.isEmpty && names.allSatisfy { $0["host"] == "localhost" && $0["hostaddr"] != nil })
        let standby = ConnectionString(["host": "127.0.0.1,127.0.0.2", "target_session_attrs": "prefer-standby"])
            .splitByAddress()
        #expect(standby.map { $0["target_session_attrs"] } == ["standby", "standby", "any", "any"])
    }

    @Test func `the host behind a silent one is reached`() async throws {
        let silent = try SilentHost()
        try await withServer { server in
            _ = try await server.start()
            var parameters = server.settings.localConnection(.heartbeat)
            parameters["host"] = "127.0.0.1,127.0.0.1"
            parameters["port"] = "\(silent.port),\(server.settings.port)"
            let connection = try await SQLConnection.open(parameters, by: soon())
            #expect(try await connection.query("SELECT 1 AS one", by: soon()).first?["one"] == "1")
            #expect(await connection.serverAddress == ServerAddress(host: "127.0.0.1", port: "\(server.settings.port)"))
            await connection.close()

            parameters["dbname"] = "none"
            parameters["port"] = "\(server.settings.port),\(silent.port)"
            do throws(SQLError) {
                _ = try await SQLConnection.open(parameters, by: time.now + .seconds(3))
                Issue.record("neither lets us in")
            } catch {
                guard case .cannotConnect(.rejectedByServer("3D000"), let message) = error else { throw error }
                #expect(message.contains("connection to 127.0.0.1:\(silent.port) timed out"), "\(message)")
            }
        }
    }

    @Test func `the host that answers comes first for a WAL receiver`() throws {
        let remote = try #require(StandbyClusterSource(["host": "a, [::1],c", "port": "5432"]))
        let address = try #require(ServerAddress(remote))
        #expect(address.host == "a,::1,c")
        let server = LocalServer.sample()
        let settings = RecoveryConfiguration.following(
            remote: remote, server, useSlots: false,
            selected: SelectedSource(address: ServerAddress(host: "c", port: "5432"), isPrimary: true))
        #expect(settings.upstream?["host"] == "c,a,::1" && settings.upstream?["port"] == "5432,5432,5432")
        let plain = RecoveryConfiguration.following(remote: remote, server, useSlots: false)
        #expect(plain.upstream?["host"] == "a,::1,c" && plain.upstream?["port"] == "5432")
        #expect(plain.upstream?["connect_timeout"] == nil)
    }
}

// `patroni --validate-config` looks at the machine: ports, programs, data.
// Facts: CFG-293, CFG-297, CFG-300, CFG-301, CFG-302.

import Glibc
import PatroniConfiguration
import PatroniPlatform
import PatroniSupport
import SystemPackage
import Testing

@testable import PatroniAgent

@Suite("Check of a configuration") struct ConfigurationCheckTests {
    /// A folder with PostgreSQL's programs, of which only `postgres --version` says something, and one for data.
    private func withFolders(_ body: (_ programs: String, _ data: String) async throws -> Void) async throws {
        var template = Array("\(EnvironmentVariables.value("TMPDIR") ?? "/tmp")/patroni-check.XXXXXX".utf8CString)
        let folder = String(cString: try #require(mkdtemp(&template)))
        defer { try? FileTree.remove(FilePath(folder)) }
        let (programs, data) = (folder + "/bin", folder + "/data")
        try FileTree.create(FilePath(programs))
        // Root runs the programs as another user.
        for directory in [folder, programs] { try FileOwnership.setMode(0o755, of: FilePath(directory)) }
        for name in ["pg_ctl", "initdb", "pg_controldata", "pg_basebackup", "postgres", "pg_isready"] {
            try AtomicFile.write(
                FilePath("\(programs)/\(name)"), "#!/bin/sh\necho 'postgres (PostgreSQL) 15.3 (Debian)'\n", mode: 0o755)
        }
        try await body(programs, data)
    }

    private func check(
        _ postgres: JSONObject, etcd: Int? = nil, consul: JSONObject? = nil, ignoresListenPorts: Bool = false
    ) async -> [String] {
        let section = (["listen": "127.0.0.1:1", "connect_address": "10.0.0.1:1"] as JSONObject).patched(with: postgres)
        var tree: JSONObject = [
            "name": "a", "scope": "s", "restapi": ["listen": "127.0.0.1:1", "connect_address": "10.0.0.1:1"],
            etcd == nil ? "embedded" : "etcd3": ["host": .string("127.0.0.1:\(etcd ?? 0)"), "path": "/s"],
            "postgresql": .object(
                section.patched(with: [
                    "authentication": ["replication": ["username": "r"], "superuser": ["username": "s"]]
                ])),
        ]
        if let consul {
            tree["embedded"] = nil
            tree["consul"] = .object(consul)
        }
        return await ConfigurationCheck(ignoresListenPorts: ignoresListenPorts).errors(in: tree)
    }

    private func listeningSocket() -> (descriptor: Int32, port: Int) {
        let descriptor = socket(AF_INET, Int32(SOCK_STREAM.rawValue), 0)
        #expect(listen(descriptor, 5) == 0)
        var address = sockaddr_in()
        var size = socklen_t(MemoryLayout<sockaddr_in>.size)
        withUnsafeMutablePointer(to: &address) {
            _ = $0.withMemoryRebound(to: sockaddr.self, capacity: 1) { getsockname(descriptor, $0, &size) }
        }
        return (descriptor, Int(UInt16(bigEndian: address.sin_port)))
    }

    @Test func `programs have to be there, data may be there`() async throws {
        try await withFolders { programs, data in
            let settings: JSONObject = ["bin_dir": .string(programs), "data_dir": .string(data)]
            #expect(await check(settings) == [])

            try FileTree.create(FilePath(data))
            #expect(await check(settings) == [])
            try AtomicFile.write(FilePath(data + "/stray"), "")
            let prefix = "postgresql.data_dir \(data) didn't pass validation: "
            #expect(await check(settings) == [prefix + "doesn't look like a valid data directory"])
            try AtomicFile.write(FilePath(data + "/PG_VERSION"), "14\n")
            #expect(
                await check(settings) == [
                    prefix + "data dir for the cluster is not empty, but doesn't contain \"pg_wal\" directory"
                ])
            try FileTree.create(FilePath(data + "/pg_wal"))
            #expect(
                await check(settings) == [
                    prefix + "data_dir directory postgresql version (14) doesn't match with 'postgres --version' output"
                        + " (15)"
                ])
            try AtomicFile.write(FilePath(data + "/PG_VERSION"), "15\n")
            #expect(await check(settings) == [])

            try DurableFile.remove(FilePath(programs + "/initdb"))
            #expect(await check(settings) == ["postgresql.bin_dir  does not contain 'initdb' in '\(programs)'"])
            let renamed = settings.patched(with: ["bin_name": ["initdb": "pg_ctl"]])
            #expect(await check(renamed) == [])
            let nowhere = settings.patched(with: ["bin_dir": "/nonexistent", "data_dir": "/nonexistent/data"])
            #expect(await check(nowhere) == ["postgresql.bin_dir  Directory '/nonexistent' does not exist."])
        }
    }

    @Test func `the Consul agent is probed at the address that the member would use`() async throws {
        try await withFolders { programs, data in
            let (descriptor, port) = listeningSocket()
            defer { close(descriptor) }
            let settings: JSONObject = ["bin_dir": .string(programs), "data_dir": .string(data)]
            let host = "127.0.0.1:\(port)"
            #expect(await check(settings, consul: ["host": .string(host)]) == [])
            #expect(await check(settings, consul: ["host": "127.0.0.1:1", "port": .int(Int64(port))]) == [])
            #expect(await check(settings, consul: ["host": "127.0.0.1:1", "url": .string("http://\(host)")]) == [])
            let errors = await check(settings, consul: ["host": .string(host), "port": 1])
            #expect(errors == ["consul.host \(host) didn't pass validation: \(host) (port 1) is not reachable"])
        }
    }

    @Test func `a port that is taken is told, and a store that nobody reaches`() async throws {
        try await withFolders { programs, data in
            let (descriptor, port) = listeningSocket()
            defer { close(descriptor) }
            let settings: JSONObject = [
                "bin_dir": .string(programs), "data_dir": .string(data), "listen": .string("*:\(port)"),
            ]
            #expect(
                await check(settings, etcd: port) == [
                    "postgresql.listen *:\(port) didn't pass validation: Port \(port) is already in use."
                ])
            #expect(await check(settings, etcd: port, ignoresListenPorts: true) == [])
            #expect(
                await check(settings, etcd: 1, ignoresListenPorts: true) == [
                    "etcd3.host 127.0.0.1:1 didn't pass validation: 127.0.0.1:1 is not reachable"
                ])
        }
    }
}

// The choice of the PostgreSQL binaries after major upgrades, and with `match_data_version`.

import PatroniPlatform
import PatroniSupport
import SystemPackage
import Testing

@testable import PatroniConfiguration

@Suite final class BinDirectoryTests {
    private let directory = "/tmp/patroni-test.\(SystemInfo.randomNumber)"
    private var data: FilePath { FilePath("\(directory)/data") }

    init() throws {
        for version in [15, 17, 18] { try FileTree.create(binaries(version)) }
        try FileTree.create(data)
    }

    deinit { try? FileTree.remove(FilePath(directory)) }

    private func binaries(_ version: Int) -> FilePath { FilePath("\(directory)/\(version)/bin") }

    private func selected(configured: Int, data version: Int?, matches: Bool = false) throws -> FilePath? {
        if let version { try AtomicFile.write(data.appending("PG_VERSION"), "\(version)\n") }
        let file = "\(directory)/patroni.yml"
        let settings = "data_dir: \(data), bin_dir: \(binaries(configured)), match_data_version: \(matches)"
        try AtomicFile.write(FilePath(file), "postgresql: {\(settings)}")
        let loaded = try ConfigurationLoader(path: file, environment: [:]).load(allowsEmpty: true)
        return loaded.values.value(at: ["postgresql", "bin_dir"])?.string.map { FilePath($0) }
    }

    @Test(arguments: [15, 17, 18])
    func `a second upgrade takes effect whether or not bin_dir was updated after the first`(configured: Int) throws {
        try BinDirectoryOverride.write(binaries(17), insteadOf: binaries(15), for: data)
        // An interrupted upgrade repeats the write.
        for _ in 1...2 {
            try BinDirectoryOverride.write(binaries(18), insteadOf: binaries(17), for: data)
            #expect(try selected(configured: configured, data: 18) == binaries(18))
        }
    }

    @Test func `the binaries match the data only on request, and only if they are installed`() throws {
        #expect(try selected(configured: 17, data: nil, matches: true) == binaries(17))
        #expect(try selected(configured: 17, data: 15, matches: true) == binaries(15))
        #expect(try selected(configured: 17, data: 15) == binaries(17))
        #expect(try selected(configured: 17, data: 16, matches: true) == binaries(17))
    }

    @Test func `a replica with the old data uses the new binaries after an upgrade`() throws {
        try BinDirectoryOverride.write(binaries(17), insteadOf: binaries(15), for: data)
        #expect(try selected(configured: 18, data: 15, matches: true) == binaries(17))
    }
}

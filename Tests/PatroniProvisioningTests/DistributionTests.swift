// The advice and the default paths match the system's packages.

import Glibc
import PatroniPlatform
import SystemPackage
import Testing

@testable import PatroniProvisioning

@Suite struct DistributionTests {
    @Test(arguments: [
        (["dnf"], "/var/lib/pgsql", "dnf install postgresql17-server"),
        (["apt-get"], "/var/lib/postgresql", "apt install postgresql-17"),
        (["apt-get", "dnf"], "/var/lib/postgresql", "apt install postgresql-17"),
    ])
    func `the package manager selects the layout`(programs: [String], home: String, command: String) throws {
        var template = Array("/tmp/patroni-distribution.XXXXXX".utf8CString)
        let root = try #require(
            template.withUnsafeMutableBufferPointer { $0.baseAddress.flatMap(mkdtemp).map { String(cString: $0) } })
        defer { try? FileTree.remove(FilePath(root)) }
        try FileTree.create(FilePath(root + "/usr/bin"))
        for program in programs { try AtomicFile.write(FilePath("\(root)/usr/bin/\(program)"), "") }
        let distribution = Distribution(root: FilePath(root))
        #expect(distribution.postgresHome.string == home)
        #expect(distribution.hint(toInstall: .postgres(version: 17)).contains(command))
    }

    @Test func `a missing program is reported with its package`() {
        let failure = #expect(throws: NodeError.self) {
            try SetupPreflight.requireBinaries(["sh", "/nonexistent/etcd"], from: .etcd)
        }
        #expect(failure?.description.hasPrefix("could not find executable \"/nonexistent/etcd\"\nHINT: ") == true)
    }
}

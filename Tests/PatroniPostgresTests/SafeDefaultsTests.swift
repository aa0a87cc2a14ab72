// The authentication of a new cluster, and the files that the agent edits.

import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniSupport
import SystemPackage
import TestSupport
import Testing

@testable import PatroniPostgres

@Suite(.fewAtATime) struct SafeDefaultsTests {
    @Test(arguments: [([], []), (["local all all trust"], ["local"])] as [([String], Set<String>)])
    func `a new cluster trusts only the connections that the file asks for`(lines: [String], trusted: Set<String>)
        async throws
    {
        let member = try TestMember("new") { $0.hbaLines = nil }
        try await withMembers(member) {
            var settings = BootstrapSettings()
            (settings.initdbOptions, settings.hbaLines) = ([CommandLineToolOption("no-sync")], lines)
            try await member.bootstrap(settings)
            let types = try await member.value(
                "SELECT string_agg(type, ',') FROM pg_hba_file_rules WHERE auth_method = 'trust'")
            #expect(Set((types ?? "").split(separator: ",").map(String.init)) == trusted)
        }
    }

    @Test func `removing a recovery setting keeps a value in another encoding`() async throws {
        let member = try TestMember("latin")
        try await withMembers(member) {
            let files = member.server.files
            let kept = Array("app.name = 'M".utf8) + [0xFC] + Array("ller'\n".utf8)
            try FileTree.create(files.dataDirectory, mode: 0o700)
            try AtomicFile.write(files.autoConfFile, Array("primary_slot_name = 'a'\n".utf8) + kept)
            #expect(try ServerFileWriter(files: files).removeRecoverySettingsFromAutoConf())
            #expect(try FileReading.bytes(files.autoConfFile) == kept)
        }
    }
}

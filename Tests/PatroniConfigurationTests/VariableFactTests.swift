// What every single variable means: Tests/Facts/VariableFactTests.tsv, row by row.

import PatroniPlatform
import PatroniSupport
import SystemPackage
import Testing

@testable import PatroniConfiguration

@Suite struct VariableFactTests {
    @Test func `each variable means its setting`() throws {
        let root = "/" + #filePath.split(separator: "/").dropLast(3).joined(separator: "/")
        let text = try FileReading.text(FilePath("\(root)/Tests/Facts/VariableFactTests.tsv"))
        let rows = text.split(separator: "\n").filter { !$0.hasPrefix("#") }.map {
            $0.split(separator: "\t").map(String.init)
        }
        #expect(rows.count > 150)
        for row in rows {
            try #require(row.count == 5, "\(row)")
            // A login alone makes no section (CFG-513).
            var variables = [String: String]()
            for section in ["ETCD", "ETCD3"] where row[1].hasPrefix(section + "_") {
                variables["PATRONI_\(section)_PROXY"] = "p"
            }
            variables["PATRONI_" + row[1]] = row[2]
            let reader = EnvironmentReader(variables)
            #expect(reader.settingsTree.value(row[3]) == (try JSON.parse(row[4])), "\(row[0]): \(row[1])")
            #expect(reader.warnings.isEmpty, "\(row[0]): \(row[1])")
        }
    }
}

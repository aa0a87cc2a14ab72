// Where a configuration comes from, and what happens when nothing is there.
// Facts: CFG-002, CFG-003, CFG-004, CFG-005, CFG-006, CFG-007, CFG-008, CFG-009, CFG-011.

import Glibc
import PatroniPlatform
import PatroniSupport
import SystemPackage
import Testing

@testable import PatroniConfiguration

@Suite struct SourcesTests {
    /// Files of their own for one test.
    private final class Folder {
        let path: String

        init(_ files: [String: String]) throws {
            var template = Array("/tmp/patroni-sources-XXXXXX".utf8CString)
            path = String(cString: try #require(mkdtemp(&template)))
            for (name, text) in files { try AtomicFile.write(FilePath("\(path)/\(name)"), text) }
        }

        deinit { try? FileTree.remove(FilePath(path)) }
    }

    private func load(_ path: String?, _ environment: [String: String] = [:]) throws -> JSONObject {
        try ConfigurationLoader(path: path, environment: environment).load().values
    }

    private func problem(_ path: String?, _ environment: [String: String] = [:]) -> String? {
        do throws(ConfigurationError) {
            _ = try ConfigurationLoader(path: path, environment: environment).load()
            return nil
        } catch { return error.description }
    }

    @Test func `a file is one mapping, and variables win over it`() throws {
        let folder = try Folder(["a.yml": "{scope: orders, log: {level: INFO, dir: /x}}"])
        #expect(try load(folder.path + "/a.yml") == ["scope": "orders", "log": ["level": "INFO", "dir": "/x"]])
        #expect(
            try load(folder.path + "/a.yml", ["PATRONI_LOG_LEVEL": "DEBUG"])
                == ["scope": "orders", "log": ["level": "DEBUG", "dir": "/x"]])
    }

    @Test func `a folder's files are laid over each other by name`() throws {
        let folder = try Folder([
            "b.yaml": "{name: two, log: {level: INFO}}", "a.yml": "{scope: orders, name: one, log: {dir: /x}}",
            "c.YML": "{name: three}", "d.conf": "{name: four}",
        ])
        try FileTree.create(FilePath(folder.path + "/z.yml"), mode: 0o755)
        #expect(
            try load(folder.path) == ["scope": "orders", "name": "two", "log": ["dir": "/x", "level": "INFO"]])
    }

    @Test func `a path that isn't there leaves the word to the variables`() throws {
        #expect(try load("/nowhere.yml", ["PATRONI_SCOPE": "a"]) == ["scope": "a"])
        #expect(try load(nil, ["PATRONI_SCOPE": "a"]) == ["scope": "a"])
        let whole = ["PATRONI_CONFIGURATION": "{scope: b}", "PATRONI_SCOPE": "a", "PATRONI_NAME": "n"]
        #expect(try load("/nowhere.yml", whole) == ["scope": "b"])
        #expect(problem(nil)?.hasPrefix("Config is empty.") == true)
        #expect(problem("/nowhere.yml")?.contains("\"/nowhere.yml\" does not exist") == true)
    }

    @Test(arguments: ["", "orders", "[scope, orders]"])
    func `a file that is no mapping is named`(_ text: String) throws {
        let folder = try Folder(["a.yml": text])
        #expect(problem(folder.path + "/a.yml")?.contains("invalid config file \(folder.path)/a.yml:") == true)
    }

    @Test func `a path to something else is refused`() {
        #expect(problem("/dev/null")?.contains("invalid config path \"/dev/null\"") == true)
    }
}

// Errors about an invalid URL or address do not reveal the credentials in it.

import PatroniSupport
import Testing

@testable import PatroniConfiguration

@Suite struct URLRedactionTests {
    @Test(
        arguments: ["etcd.url", "etcd.proxy", "etcd3.url", "etcd3.proxy", "consul.url"],
        [
            ("ftp://root:hunter2@db:2379", "ftp://***@db:2379"),
            ("root:hunter2@db:2379", "***@db:2379"),
            ("http:/root:hunter2@db", "***@db"),
            ("https://root:hunter2/x@db", "https://***@db"),
            ("http://db:x/?token=hunter2", "http://db:x/?***"),
            ("http://db:x", "http://db:x"),
        ] as [(String, String)])
    func `an invalid URL is shown without credentials`(path: String, example: (url: String, shown: String)) throws {
        let message = try rejection(of: example.url, at: path)
        #expect(message.hasPrefix("invalid value \"\(example.shown)\" for setting \"\(path)\": expected http(s)://"))
    }

    @Test(arguments: [
        ("http://root:hunter2@db:x", "http://***@db:x"),
        ("https://root:a b'c@hunter2@db:x", "https://***@db:x"),
        ("http://root:hunter2?x@db:x", "http://***"),
    ]) func `an etcd URL with an invalid port is shown without credentials`(url: String, shown: String) throws {
        #expect(try rejection(of: url, at: "etcd.url").hasPrefix("invalid value \"\(shown)\" for setting"))
    }

    @Test(arguments: ["etcd.host", "etcd3.hosts", "consul.host", "zookeeper.hosts"])
    func `an invalid address is shown without credentials`(path: String) throws {
        #expect(try rejection(of: "hunter2@db:x", at: path).hasPrefix("invalid value \"***@db:x\" for setting"))
    }

    @Test func `validation shows an invalid address without credentials`() {
        let issues = ConfigurationValidation(["etcd3": ["host": "hunter2@db:x"]]).issues.map(\.description)
        #expect(issues.contains("etcd3.host ***@db:x didn't pass validation: contains a wrong value"))
    }

    @Test(arguments: ["etcd3.proxy", "notifications.url"])
    func `a URL setting of the wrong type is not shown`(path: String) {
        let message = JSON.array(["https://db/hunter2"]).invalidValueMessage(at: path, expectation: "expected a string")
        #expect(message == "invalid value for setting \"\(path)\": expected a string")
    }

    private func rejection(of value: String, at path: String) throws -> String {
        let names = path.split(separator: ".").map(String.init)
        var (tree, section) = (JSONObject(), JSONObject())
        section[names[1]] = .string(value)
        tree[names[0]] = .object(section)
        return try #require(throws: ConfigurationError.self) { try DCSSettings(tree: tree) }.description
    }
}

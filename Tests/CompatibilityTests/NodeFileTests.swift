// Files that `patroni init`, `join` and `token` of an earlier version have written on a node.

import PatroniDCS
import PatroniSupport
import SystemPackage
import TestSupport
import Testing

@testable import PatroniProvisioning

@Suite("Files of a provisioned node") struct NodeFileTests {
    private let directory: ScratchDirectory
    private var layout: NodeLayout { NodeLayout(root: FilePath(directory.path)) }

    init() throws { directory = try ScratchDirectory() }

    @Test(arguments: ["1e52079b", "647a002b"])
    func `the node record, with every role and setup step`(_ commit: String) throws {
        for text in try Fixture("\(commit)/machine.jsonl").lines() {
            let rewritten = try directory.rewrite(
                text, as: "var/lib/patroni/machine.json", read: { try NodeRecord.read(layout) },
                write: { try $0?.write(layout) })
            #expect(try JSON.parse(text).paths(missingFrom: JSON.parse(rewritten)) == [])
        }
    }

    @Test func `the join tokens`() throws {
        let text = try Fixture("647a002b/tokens.json").text()
        try directory.write(text, to: "var/lib/patroni/tokens.json")
        let rows = TokenFile(host: Host(layout: layout)).validTokens.map { token, expiry -> JSON in
            ["token": .string(token.description), "ends": .string(expiry.iso8601())]
        }
        #expect(try JSON.parse(text) == .array(rows))
    }

    @Test func `the journal of etcd restores`() throws {
        let text = try Fixture("647a002b/restores.json").text()
        let rewritten = try directory.rewrite(
            text, as: "etc/patroni-etcd/restores.json", read: { try RestoreJournal.read(layout) },
            write: { try $0.write(layout) })
        #expect(rewritten == text)
    }

    @Test func `the etcd versions`() throws {
        let text = try Fixture("647a002b/versions.json").text()
        let rewritten = try directory.rewrite(
            text, as: "etc/patroni-etcd/versions.json", read: { EtcdUpgradePath.readSaved(in: layout) },
            write: { try $0?.save(in: layout, allMembersReported: true) })
        #expect(rewritten == text)
    }

    @Test func `the etcd membership`() throws {
        let text = try Fixture("647a002b/membership.json").text()
        try directory.write(text, to: "var/lib/patroni/shop.membership.json")
        let membership = try #require(
            EtcdMembership.read(FilePath(directory.path).appending(EtcdMembership.path(scope: "shop").components)))
        #expect(membership.json.text(.spaceAfterSeparators) + "\n" == text)
    }
}

// The preflight check of configured commands.

import Glibc
import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniSupport
import SystemPackage
import Testing

@testable import PatroniAgent

@Suite struct ConfiguredCommandTests {
    private func findings(
        postgres: JSONObject = [:], bootstrap: JSONObject = [:], standby: JSONObject = [:], isBootstrapped: Bool = false
    ) throws -> [PreflightFinding] {
        var section: JSONObject = [
            "listen": "127.0.0.1:1", "data_dir": "/nowhere/data", "authentication": ["replication": ["username": "r"]],
        ]
        section.apply(patch: postgres)
        let local = try AgentConfiguration(local: [
            "scope": "demo", "name": "one", "restapi": ["listen": "127.0.0.1:2"], "embedded": ["path": "/nowhere/dcs"],
            "postgresql": .object(section), "bootstrap": .object(bootstrap),
        ])
        return ConfiguredCommand.findings(local, standby: StandbyClusterSource(standby), isBootstrapped: isBootstrapped)
    }

    @Test func `every missing command is reported with its setting`() throws {
        let found = try findings(
            postgres: [
                "create_replica_methods": ["clone", "no_such_method", "basebackup"],
                "clone": ["command": "/no/clone -v"],
                "fetch": ["command": "/no/fetch"], "callbacks": ["on_start": "/no/start", "on_stop": "/bin/true"],
                "pre_promote": "/tmp", "before_stop": "'open",
            ],
            bootstrap: ["method": "restore", "restore": ["command": "/no/restore"], "post_init": "/no/init"],
            standby: ["host": "remote", "create_replica_methods": ["fetch"]])
        #expect(found.allSatisfy { $0.verdict == .failure })
        #expect(
            found.map(\.detail) == [
                #"postgresql.clone.command: "/no/clone" does not exist"#,
                #"postgresql.fetch.command: "/no/fetch" does not exist"#,
                #"postgresql.no_such_method.command: could not find "no_such_method" in PATH"#,
                #"bootstrap.restore.command: "/no/restore" does not exist"#,
                #"bootstrap.post_bootstrap: "/no/init" does not exist"#,
                #"postgresql.callbacks.on_start: "/no/start" does not exist"#,
                #"postgresql.pre_promote: "/tmp" is not an executable file"#,
                "postgresql.before_stop: the command is empty or has an unmatched quote",
            ])
    }

    @Test func `a missing bootstrap command is only a warning in an existing cluster`() throws {
        #expect(try findings(bootstrap: ["post_init": "/no/init"], isBootstrapped: true).map(\.verdict) == [.warning])
    }

    @Test(arguments: [
        ("/no/push %p", true), ("no-such-tool %p", true), ("cp %p /a/%f", false), ("cd .", false), ("A=b push", false),
        ("(push)", false), ("$HOME/push", false), ("./push", false), (":", false),
    ])
    func `a shell command is checked only if it starts with a program`(text: String, isMissing: Bool) throws {
        let found = try findings(postgres: ["recovery_conf": ["restore_command": .string(text)]])
        #expect(found.map(\.verdict).filter { $0 != .ok } == (isMissing ? [.warning] : []))
    }

    @Test(arguments: [
        ("#!/bin/sh -e\n", true), ("#!/usr/bin/env sh\n", true), ("#!/no/python\n", false),
        ("#!/usr/bin/env no-such-python\n", false), ("#!/bin/sh\r\n", false),
    ])
    func `a script requires its interpreter`(text: String, isUsable: Bool) throws {
        var template = Array("/tmp/command.XXXXXX".utf8CString)
        let isCreated = mkdtemp(&template) != nil
        try #require(isCreated)
        let directory = String(decoding: template.dropLast().map { UInt8(bitPattern: $0) }, as: UTF8.self)
        defer { try? FileTree.remove(FilePath(directory)) }
        try AtomicFile.write(FilePath(directory + "/script"), text, mode: 0o755)
        let found = try findings(postgres: ["pre_promote": .string(directory + "/script")])
        #expect(found.map(\.verdict) == [isUsable ? .ok : .failure])
    }
}

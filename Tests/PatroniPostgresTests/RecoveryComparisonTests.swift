// The rules by which each recovery setting of a running replica counts as up to date.
// Facts: HA-254, HA-256, HA-257, HA-258, HA-259, HA-260.

import SystemPackage
import Testing

@testable import PatroniPostgres

@Suite struct RecoveryComparisonTests {
    /// A replica whose server reports only the rows that a test adds.
    private struct Replica {
        var version = 150_004
        var desired = RecoverySettings(upstream: ["host": "a"])
        var running = RunningRecoverySettings(parameters: [], hasStandbySignal: true)
        var wasFoundRunning = false

        var action: RequiredRecoveryAction {
            RecoveryConfiguration.requiredChange(
                to: desired, from: running, .sample(version: version), isFirstCheck: wasFoundRunning)
        }

        func reporting(_ name: String, _ value: String, context: String = "sighup", from file: String? = nil) -> Self {
            var copy = self
            copy.running.parameters.append(
                RunningParameter(name: name, setting: value, type: "string", context: context, sourceFile: file))
            return copy
        }

        /// Returns whether the row is up to date. An outdated row must cause a reload with one reason.
        func accepts(_ name: String, _ value: String, from file: String? = nil) -> Bool {
            let action = reporting(name, value, from: file).action
            if action != .none { #expect(action == .reload(because: Array(action.reasons.prefix(1)))) }
            return action == .none
        }

        func accepts(conninfo: String) -> Bool { accepts("primary_conninfo", conninfo) }
    }

    private let files = LocalServer.sample().files

    @Test func `a missing signal file outranks a restart, which outranks a reload`() {
        var replica = Replica().reporting("primary_slot_name", "s").reporting("primary_conninfo", "host=b")
            .reporting("recovery_target_lsn", "", context: "postmaster")
        let reasons = ["primary_slot_name is 's', expected ''", "primary_conninfo has host=b, expected a"]
        #expect(replica.action == .reload(because: reasons))
        replica.wasFoundRunning = true
        #expect(replica.action == .reload(because: reasons + ["PostgreSQL was already running"]))
        replica = replica.reporting("recovery_target_name", "n", context: "postmaster")
            .reporting("recovery_target_xid", "7", context: "postmaster")
        #expect(
            replica.action
                == .restart(because: [
                    "recovery_target_name is 'n', expected ''", "recovery_target_xid is '7', expected ''",
                ]))
        replica.running.hasStandbySignal = false
        #expect(replica.action == .restart(because: ["standby.signal is missing"]))
    }

    @Test func `a server that was found running is reloaded, not restarted`() {
        #expect(Replica(wasFoundRunning: true).action == .reload(because: ["PostgreSQL was already running"]))
    }

    @Test(arguments: ["recovery_target_action", "recovery_target_inclusive", "port"])
    func `settings that are not compared are ignored`(name: String) {
        #expect(Replica().reporting(name, "x", context: "postmaster").action == .none)
    }

    @Test func `a setting that the server does not report is ignored`() {
        var replica = Replica()
        replica.desired.parameters["promote_trigger_file"] = "/trigger"
        #expect(replica.action == .none)
    }

    @Test func `the apply delay is compared in milliseconds and defaults to zero`() {
        var replica = Replica()
        #expect(replica.accepts("recovery_min_apply_delay", "0", from: files.mainConfigurationFile.string))
        replica.desired.parameters["recovery_min_apply_delay"] = "1min"
        #expect(replica.accepts("recovery_min_apply_delay", "60000"))
        #expect(!replica.accepts("recovery_min_apply_delay", "60"))
        #expect(!replica.accepts("recovery_min_apply_delay", "0"))
    }

    @Test(arguments: [
        "archive_cleanup_command", "promote_trigger_file", "recovery_end_command", "recovery_min_apply_delay",
        "restore_command",
    ])
    func `an operator's own file counts unless the agent has a value`(name: String) {
        var replica = Replica()
        #expect(replica.accepts(name, "5", from: files.baseConfigurationFile.string))
        #expect(replica.accepts(name, "5", from: nil))
        #expect(!replica.accepts(name, "5", from: files.mainConfigurationFile.string))
        #expect(!replica.accepts(name, "5", from: files.autoConfFile.string))
        replica.desired.parameters[name] = "6"
        #expect(!replica.accepts(name, "5", from: files.baseConfigurationFile.string))
        #expect(replica.accepts(name, "6", from: files.mainConfigurationFile.string))
    }

    @Test(arguments: ["primary_slot_name", "recovery_target_time"])
    func `other settings are outdated in any file`(name: String) {
        #expect(!Replica().accepts(name, "x", from: files.baseConfigurationFile.string))
    }

    @Test func `the slot of a running receiver is the one in effect`() {
        var replica = Replica()
        replica.desired.parameters["primary_slot_name"] = "s"
        #expect(replica.accepts("primary_slot_name", "s"))
        replica.running.receiver = .init(conninfo: "host=a", slotName: nil)
        #expect(!replica.accepts("primary_slot_name", "s"))
        replica.running.receiver = .init(conninfo: "unparsable", slotName: "s")
        #expect(replica.accepts("primary_slot_name", "other"))
        replica.desired.parameters["primary_slot_name"] = nil
        #expect(!replica.accepts("primary_slot_name", ""))
    }

    @Test func `without an upstream only the configured connection string matters`() {
        var replica = Replica(desired: RecoverySettings())
        replica.running.receiver = .init(conninfo: "host=a", slotName: "s")
        #expect(replica.accepts(conninfo: "") && replica.accepts("primary_slot_name", "s"))
        #expect(!replica.accepts(conninfo: "host=a") && !replica.accepts(conninfo: "unparsable"))
    }

    @Test func `a receiver overrides only a valid setting, and only if it is valid itself`() {
        var replica = Replica()
        replica.running.receiver = .init(conninfo: "host=a")
        #expect(replica.accepts(conninfo: "host=b"))
        #expect(!replica.accepts(conninfo: "") && !replica.accepts(conninfo: "host='a"))
        replica.running.receiver = .init(conninfo: "host=b")
        #expect(!replica.accepts(conninfo: "host=a"))
        replica.running.receiver = .init(conninfo: "unparsable")
        #expect(replica.accepts(conninfo: "host=a") && !replica.accepts(conninfo: "host=b"))
    }

    @Test func `every desired keyword is required, and others are allowed`() {
        let replica = Replica(desired: RecoverySettings(upstream: ["host": "a", "port": "1"]))
        #expect(replica.accepts(conninfo: "port=1 host=a user=u password=p"))
        #expect(replica.accepts(conninfo: "postgresql://a:1"))
        #expect(!replica.accepts(conninfo: "host=a") && !replica.accepts(conninfo: "host=b port=2"))
    }

    @Test(arguments: [
        ("channel_binding", "prefer"), ("gssencmode", "prefer"), ("sslmode", "prefer"), ("sslnegotiation", "postgres"),
    ])
    func `an omitted keyword has libpq's default`(keyword: String, value: String) {
        var replica = Replica()
        replica.desired.upstream?[keyword] = value
        #expect(replica.accepts(conninfo: "host=a") && !replica.accepts(conninfo: "host=a \(keyword)=other"))
        replica.desired.upstream?[keyword] = "other"
        #expect(!replica.accepts(conninfo: "host=a"))
    }

    @Test func `dbname matters from PostgreSQL 17`() {
        var replica = Replica(version: 160_009, desired: RecoverySettings(upstream: ["dbname": "d"]))
        #expect(replica.accepts(conninfo: "dbname=other"))
        replica.version = 170_000
        #expect(!replica.accepts(conninfo: "dbname=other"))
    }

    @Test(arguments: ["dbname", "password", "sslpassword"])
    func `the setting counts for what a receiver hides`(keyword: String) {
        var replica = Replica(version: 170_000)
        replica.desired.upstream?[keyword] = "right"
        replica.running.receiver = .init(conninfo: "host=a \(keyword)=********")
        #expect(replica.accepts(conninfo: "\(keyword)=right"))
        replica.running.receiver = .init(conninfo: "host=a \(keyword)=right")
        #expect(!replica.accepts(conninfo: "\(keyword)=wrong") && !replica.accepts(conninfo: "host=a"))
    }

    @Test func `the password file counts only if the connection names it and has no password`() {
        var replica = Replica(desired: RecoverySettings(upstream: ["host": "a", "password": "p"]))
        #expect(replica.accepts(conninfo: "host=a password=p passfile=/f"))
        #expect(!replica.accepts(conninfo: "host=a passfile=/f"), "the file is unreadable")
        replica.running.passfileContents = "a:*:*:*:p\n"
        #expect(replica.accepts(conninfo: "host=a passfile=/f"))
        #expect(!replica.accepts(conninfo: "host=a") && !replica.accepts(conninfo: "host=b passfile=/f"))
        #expect(!replica.accepts(conninfo: "host=a password=other passfile=/f"))
        replica.running.receiver = .init(conninfo: "host=a password=******** passfile=/f")
        #expect(replica.accepts(conninfo: "host=a passfile=/f"))
        replica.running.passfileContents = "a:*:*:*:p\nb:*:*:*:p\n"
        #expect(!replica.accepts(conninfo: "host=a passfile=/f"))
    }

    @Test(arguments: ["password", "sslpassword"], ["=secret1", "='secret1"])
    func `no reason contains a password`(keyword: String, assignment: String) {
        for upstream in [ConnectionString([keyword: "secret2"]), nil] {
            let replica = Replica(desired: RecoverySettings(upstream: upstream))
            let reasons = replica.reporting("primary_conninfo", keyword + assignment).action.reasons
            #expect(reasons.count == 1 && !reasons.joined().contains("secret"))
        }
    }
}

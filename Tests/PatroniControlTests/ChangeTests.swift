// The requests that the commands send to the members, and the output for each reply.
// Facts: CTL-034, CTL-037, CTL-039, CTL-040, CTL-042, CTL-043, CTL-044, CTL-045, CTL-054, CTL-058, CTL-059, CTL-060,
// CTL-062, CTL-063, CTL-064, CTL-065, CTL-068, CTL-073, CTL-075, CTL-113, CTL-117, CTL-122, CTL-130, CTL-133,
// CTL-134.

import PatroniClusterModel
import PatroniSupport
import TestSupport
import Testing

private let far = "2033-05-18T03:33:20+02:00"
private let unchecked = "Could not check the source, so a promotion might lose commits: member \"alpha\" "
private let topology = "Current cluster topology\n"
private let hasSchedule: JSONObject = ["scheduled_restart": ["schedule": .string(far)]]
private let scheduledSwitchover = FailoverRequest(leader: "alpha", candidate: nil, scheduledAt: ScheduledTime(far))

@Suite(.fewAtATime) struct ChangeTests {
    @Test(arguments: [
        ChangeScenario(
            command: "reload batman gamma beta alpha --force", replies: [(200, ""), (202, ""), (204, "")],
            requests: ["alpha POST /reload", "beta POST /reload", "gamma POST /reload"],
            output: """
                No changes to apply on member alpha
                Reload request received for member beta and will be processed within 10 seconds
                Failed: reload for member gamma, status code=204, ()

                """),
        ChangeScenario(
            command: "reload batman -r standby-leader --force", error: "batman cluster doesn't have any members"),
        ChangeScenario(
            command: "flush batman restart --force", members: ["alpha": hasSchedule, "gamma": hasSchedule],
            replies: [(404, "none"), (200, "")], requests: ["alpha DELETE /restart", "gamma DELETE /restart"],
            output: """
                Failed: flush scheduled restart for member alpha, status code=404, (none)
                No scheduled restart for member beta
                Success: flush scheduled restart for member gamma

                """),
        ChangeScenario(command: "flush batman switchover", output: "No pending scheduled switchover\n"),
        ChangeScenario(
            command: "flush batman switchover", failover: scheduledSwitchover, replies: [(503, "busy"), (404, "none")],
            requests: ["alpha DELETE /switchover", "beta DELETE /switchover"],
            output: "Failed: member=alpha, status_code=503, (busy)\nFailed: none\n", leavesFailoverKey: true),
        ChangeScenario(
            command: "flush batman switchover", failover: scheduledSwitchover, unreachable: ["alpha", "beta", "gamma"],
            output: "TIME Could not find any accessible member of cluster batman\n"),
    ])
    func `reload and flush`(scenario: ChangeScenario) async throws { try await scenario.check() }

    @Test(arguments: [
        ChangeScenario(
            command: "restart batman --pending --scheduled now --timeout 1min", typed: ["y", "17.2"],
            members: ["beta": ["pending_restart": true]], replies: [(200, "")],
            requests: [#"beta POST /restart {"restart_pending":true,"postgres_version":"17.2","timeout":"1min"}"#],
            output: "Are you sure you want to restart members beta? [y/N]: "
                + "Restart if the PostgreSQL version is less than provided (e.g. 9.5.2)  []: "
                + "Success: restart on member beta\n"),
        ChangeScenario(command: "restart batman --pending --any --force"),
        ChangeScenario(
            command: "restart batman -r replica --scheduled \(far) --force", members: ["beta": hasSchedule],
            replies: [(500, "broken"), (409, ""), (202, "")],
            requests: [
                "beta DELETE /restart", #"beta POST /restart {"schedule":"\#(far)"}"#,
                #"gamma POST /restart {"schedule":"\#(far)"}"#,
            ],
            output: """
                Failed: flush scheduled restart for member beta, status code=500, (broken)
                Failed: another restart is already scheduled on member beta
                Success: restart scheduled on member gamma

                """),
        ChangeScenario(
            command: "restart batman --pending --scheduled \(far)", typed: ["n"],
            output: "The nodes needing a restart will be identified at the scheduled time, and might be different "
                + "from the ones showing pending restart right now. Is this fine? [y/N]: ",
            error: "Aborted scheduled restart"),
    ])
    func restart(scenario: ChangeScenario) async throws { try await scenario.check() }

    @Test(arguments: [
        ChangeScenario(command: "reinit batman --force"),
        ChangeScenario(command: "reinit batman alpha --force", error: "No replica among provided members"),
        ChangeScenario(
            command: "reinit batman beta gamma", typed: ["y", "y", "n"],
            replies: [(503, "restart already in progress"), (200, ""), (503, "restart already in progress")],
            requests: [
                #"beta POST /reinitialize {"force":false,"from_leader":false}"#,
                #"beta POST /reinitialize {"force":true,"from_leader":false}"#,
                #"gamma POST /reinitialize {"force":false,"from_leader":false}"#,
            ],
            output: """
                Are you sure you want to reinitialize members beta, gamma? [y/N]: \
                Failed: reinitialize for member beta, status code=503, (restart already in progress)
                Do you want to cancel it and reinitialize anyway? [y/N]: Success: reinitialize for member beta
                Failed: reinitialize for member gamma, status code=503, (restart already in progress)
                Do you want to cancel it and reinitialize anyway? [y/N]:\u{20}
                """),
        ChangeScenario(
            command: "reinit batman beta gamma --force --from-leader --wait", replies: [(200, ""), (200, "")],
            pages: [
                "beta GET /why": [["last_failure": ["task": "clone", "why": "an old failure"]]],
                "beta GET /patroni": [["state": "creating replica"], ["state": "running"]],
                "gamma GET /why": [[:], ["last_failure": ["task": "clone", "why": "disk full"]]],
            ],
            requests: ["beta", "gamma"].map { $0 + #" POST /reinitialize {"force":true,"from_leader":true}"# },
            output: """
                Success: reinitialize for member beta
                Success: reinitialize for member gamma
                Waiting for reinitialize to complete on: beta, gamma
                Failed: reinitialize for member gamma: clone: disk full
                Waiting for reinitialize to complete on: beta
                Reinitialize is completed on: beta

                """,
            error: """
                could not reinitialize gamma
                HINT: Run "patronictl list" to check the member. If its data has already been removed, the agent \
                retries automatically.
                """),
    ])
    func reinit(scenario: ChangeScenario) async throws { try await scenario.check() }

    @Test(arguments: [
        ChangeScenario(
            command: "pause", unreachable: ["alpha"], replies: [(409, ""), (200, "")],
            requests: Array(repeating: #"beta PATCH /config {"pause":true}"#, count: 2),
            output: "Success: cluster management is paused\n"),
        ChangeScenario(
            command: "resume", configuration: ["pause": true], replies: [(503, "no DCS")],
            requests: [#"alpha PATCH /config {"pause":null}"#],
            output: "Failed: resume cluster management status code=503, (no DCS)\n",
            error: "could not resume the cluster"),
        // The key of gamma does not change, so only beta is reported.
        ChangeScenario(
            command: "pause --wait", configuration: ["loop_wait": 1],
            membersAfterRequest: ["alpha": ["pause": true], "beta": ["timeline": 2]], replies: [(200, "")],
            requests: [#"alpha PATCH /config {"pause":true}"#],
            output: """
                'pause' request sent, waiting until it is recognized by all nodes
                beta members didn't recognized pause state after 1 seconds

                """),
    ])
    func `pause and resume`(scenario: ChangeScenario) async throws { try await scenario.check() }

    @Test(arguments: [
        ChangeScenario(
            command: "switchover --force", replies: [(501, "Server does not support this operation"), (200, "Done")],
            requests: ["switchover", "failover"].map { #"alpha POST /\#($0) {"candidate":null,"leader":"alpha"}"# },
            output: topology + "TIME Done\n"),
        ChangeScenario(
            command: "switchover --force --site b", members: ["alpha": ["site": "a"], "beta": ["site": "b"]],
            replies: [(202, "Done")],
            requests: [#"alpha POST /switchover {"candidate":null,"leader":"alpha","site":"b"}"#],
            output: topology + "TIME Done\n"),
        ChangeScenario(
            command: "switchover --force --site b", members: ["beta": ["site": "b"]], output: topology,
            error: "cannot switch over by site: the leader has no site, so it might not support sites\n"
                + "HINT: Use --candidate instead."),
        ChangeScenario(
            command: "failover --site b", typed: ["gamma"], members: ["beta": ["site": "b"]],
            output: topology + "Candidate ['beta'] []: ",
            error: "Member gamma does not exist in site b of cluster batman or is tagged as nofailover"),
        ChangeScenario(
            command: "failover --force --candidate alpha", output: topology,
            error: "Member alpha is already the leader of cluster batman"),
        ChangeScenario(
            command: "failover --force --candidate gamma", sync: SyncState(leader: "alpha", standbys: ["beta"]),
            replies: [(412, "candidate name does not match with sync_standby")],
            requests: [#"alpha POST /failover {"candidate":"gamma"}"#],
            output: topology + """
                Failover failed, details: 412, candidate name does not match with sync_standby
                HINT: The candidate must be a synchronous standby: beta

                """),
    ])
    func `failover and switchover`(scenario: ChangeScenario) async throws { try await scenario.check() }

    @Test(arguments: [
        ChangeScenario(
            command: "demote-cluster --force --restore-command r --port 0 --host h",
            membersAfterRequest: ["alpha": ["role": "standby_leader"]], replies: [(200, "")],
            requests: [#"alpha PATCH /config {"standby_cluster":{"host":"h","restore_command":"r"}}"#],
            output: topology + "TIME cluster is successfully demoted\n"),
        ChangeScenario(
            command: "demote-cluster --force --host h", configuration: ["pause": true],
            error: "Cluster is in maintenance mode, demotion is not possible. HINT: Run \"patronictl resume\" first."),
        ChangeScenario(
            command: "demote-cluster --force --host h",
            membersAfterRequest: ["alpha": ["role": "demoted", "state": "stopped"]],
            replies: [(200, "")],
            pages: ["alpha GET /why": [["trouble": "diverged", "trouble_details": ["needs_reinit": true]]]],
            requests: [#"alpha PATCH /config {"standby_cluster":{"host":"h"}}"#],
            output: topology + "TIME cluster is unlocked: False, leader role: demoted, leader state: stopped\n",
            error: "The cluster is demoted, but member \"alpha\" cannot replicate: diverged"),
        ChangeScenario(command: "promote-cluster", error: "Cluster is already in the required state"),
        ChangeScenario(
            command: "promote-cluster", typed: ["y"], members: ["alpha": ["role": "standby_leader"]],
            replies: [(503, "no DCS")], requests: [#"alpha PATCH /config {"standby_cluster":null}"#],
            output: topology + "Are you sure you want to promote batman cluster? [y/N]: ",
            warning: unchecked + "responded with status 404 (not found).",
            error: "Failed to promote batman cluster: /config PATCH status code=503, (no DCS)"),
        ChangeScenario(
            command: "promote-cluster --force --no-data-loss", members: ["alpha": ["role": "standby_leader"]],
            pages: ["alpha GET /source": [["state": "running"]]], output: topology,
            error: "The cluster was not promoted. " + unchecked + "runs Patroni or an older release."),
    ])
    func `demote-cluster and promote-cluster`(scenario: ChangeScenario) async throws { try await scenario.check() }

    @Test func `edit-config prefers --pg to --set, and does not prompt if nothing changes`() async throws {
        try await ChangeScenario(
            command: "edit-config --pg work_mem=1MB --set postgresql.parameters.work_mem=2MB",
            configuration: ["postgresql": ["parameters": ["work_mem": "1MB"]]], output: "Not changed\n"
        ).check()
    }

    @Test func `removing a cluster with a leader requires the leader's name`() async throws {
        try await ChangeScenario(
            command: "remove batman", typed: ["batman", "Yes I am aware", "beta"],
            output: "Please confirm the cluster name to remove: "
                + #"You are about to remove all information in DCS for batman, please type: "Yes I am aware": "#
                + "This cluster currently is healthy. Please specify the leader name to continue: ",
            error: "You did not specify the current leader of the cluster"
        ).check()
    }
}

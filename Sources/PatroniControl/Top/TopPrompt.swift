// The actions that `top` offers. Each choice explains its effect before it runs a patronictl command.

import PatroniAssessment
import PatroniClusterModel
import PatroniDiagnostics

struct TopPrompt: Sendable, Hashable {
    struct Choice: Sendable, Hashable {
        var name: String
        /// The text that tells the operator what will happen to which member, including any downtime or data loss.
        var explanation: String
        /// The arguments for `patronictl`.
        var patronictlArguments: [String]
        /// The answers to supply automatically when the command prompts. The operator has already confirmed the action
        /// in `top`.
        var promptAnswers: [String] = []
    }

    var title: String
    var choices: [Choice]
    var selectedIndex = 0

    var selectedChoice: Choice { choices[selectedIndex] }

    mutating func moveSelection(by steps: Int) { selectedIndex = min(max(0, selectedIndex + steps), choices.count - 1) }
}

extension Assessment {
    /// Returns the prompt for a hotkey, or nil if the action applies to no member.
    func prompt(forHotkey key: Character) -> TopPrompt? {
        let question: TopPrompt? =
            switch key {
            case "s": leader == nil ? failoverPrompt : switchoverPrompt
            case "r": restartPrompt
            case "i": reinitializePrompt
            case "p": pausePrompt
            default: nil
            }
        return question.flatMap { $0.choices.isEmpty ? nil : $0 }
    }

    static func unavailableMessage(for key: Character) -> String {
        switch key {
        case "s": "No member can be promoted."
        case "i": "Cannot reinitialize: there is no replica with a reachable agent."
        default: "This action is not available: no agent is reachable."
        }
    }

    private var scope: String { facts.scope }
    private var membersWithReachableAPI: [Member] {
        members.filter { !$0.isUnreachable && $0.overviewRow?.apiURL != nil }
    }

    private var switchoverPrompt: TopPrompt? {
        guard let leader else { return nil }
        let command = ["switchover", scope, "--leader", leader.name.text, "--force"]
        let cost = "Clients will be disconnected, and writes are usually unavailable for a few seconds."
        var choices = failoverCandidates.map { member in
            TopPrompt.Choice(
                name: "\(member.name)  \(member.lagText)",
                explanation: "\(leader.name) will restart as a replica, and \(member.name) will be promoted. \(cost)",
                patronictlArguments: command + ["--candidate", member.name.text])
        }
        // In maintenance mode there is no election, so the candidate must be specified.
        if !settings.isPaused, choices.count > 1 {
            choices.append(
                TopPrompt.Choice(
                    name: "best candidate (automatic)",
                    explanation:
                        "\(leader.name) will restart as a replica, and the best candidate will be promoted. \(cost)",
                    patronictlArguments: command))
        }
        return TopPrompt(title: "Switch over from \(leader.name) to", choices: choices)
    }

    private var failoverPrompt: TopPrompt {
        TopPrompt(
            title: "The cluster has no leader. Fail over to",
            choices: membersWithReachableAPI.map { member in
                TopPrompt.Choice(
                    name: "\(member.name)  \(member.lagText)",
                    explanation:
                        """
                        \(member.name) will be promoted. Any transactions that it has not received from the \
                        previous leader will be lost.
                        """,
                    patronictlArguments: ["failover", scope, "--candidate", member.name.text, "--force"])
            })
    }

    private var restartPrompt: TopPrompt {
        TopPrompt(
            title: "Restart PostgreSQL on",
            choices: membersWithReachableAPI.map { member in
                TopPrompt.Choice(
                    name: member.name.text,
                    explanation: member.isLeader
                        ? """
                        Writes will be unavailable until \(member.name) has restarted, usually for a few \
                        seconds. There will be no failover.
                        """
                        : "Clients of \(member.name) will be disconnected. The leader is not affected.",
                    patronictlArguments: ["restart", scope, member.name.text, "--force"])
            })
    }

    private var reinitializePrompt: TopPrompt {
        let cost = reinitSizeAndDurationText.map { " (\($0))" } ?? ", which can take a long time"
        return TopPrompt(
            title: "Reinitialize a replica (deletes all its data)",
            choices: membersWithReachableAPI.filter { !$0.isLeader }.map { member in
                TopPrompt.Choice(
                    name: "\(member.name)  \(member.problem?.shortLabel ?? "healthy")",
                    explanation:
                        """
                        All data on \(member.name) will be deleted and replaced with a new base backup\(cost). Until \
                        the backup is complete, \(member.name) cannot serve queries or be promoted.
                        """,
                    patronictlArguments: ["reinit", scope, member.name.text], promptAnswers: ["y"])
            })
    }

    private var pausePrompt: TopPrompt {
        let choice =
            settings.isPaused
            ? TopPrompt.Choice(
                name: "turn off maintenance mode",
                explanation:
                    """
                    The agents will resume managing PostgreSQL. If the cluster has no leader, a replica will be \
                    promoted immediately.
                    """,
                patronictlArguments: ["resume", scope, "--wait"])
            : TopPrompt.Choice(
                name: "turn on maintenance mode",
                explanation:
                    """
                    PostgreSQL keeps running, and you can stop and start it manually. Automatic failover is \
                    disabled until you turn off maintenance mode.
                    """,
                patronictlArguments: ["pause", scope, "--wait"])
        return TopPrompt(title: "Maintenance mode is \(settings.isPaused ? "on" : "off")", choices: [choice])
    }
}

extension Assessment.Member {
    /// The member's replication lag as text.
    var lagText: String { lag.map { "lag \($0.humanReadable)" } ?? "lag unknown" }
}

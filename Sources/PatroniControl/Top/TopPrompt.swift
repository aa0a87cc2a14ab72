// The actions that `top` offers. Each choice explains its effect before it runs a patronictl command.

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
        case "s": "There is no member that could lead instead."
        case "i": "There is no replica whose agent answers: only that can copy it anew."
        default: "There is no member whose agent answers: only that can do it."
        }
    }

    private var scope: String { facts.scope }
    private var membersWithReachableAPI: [Member] {
        members.filter { !$0.isUnreachable && $0.overviewRow?.apiURL != nil }
    }

    private var switchoverPrompt: TopPrompt? {
        guard let leader else { return nil }
        let command = ["switchover", scope, "--leader", leader.name.text, "--force"]
        let cost = "Clients lose their connections and can't write until then, usually for a few seconds."
        var choices = failoverCandidates.map { member in
            TopPrompt.Choice(
                name: "\(member.name)  \(member.lagText)",
                explanation: "\(leader.name) stops and comes back as a replica; \(member.name) takes over. \(cost)",
                patronictlArguments: command + ["--candidate", member.name.text])
        }
        // In maintenance mode there is no election, so the candidate must be specified.
        if !settings.isPaused, choices.count > 1 {
            choices.append(
                TopPrompt.Choice(
                    name: "the best replica",
                    explanation:
                        "\(leader.name) stops and comes back as a replica; the best replica takes over. \(cost)",
                    patronictlArguments: command))
        }
        return TopPrompt(title: "Switch over from \(leader.name) to", choices: choices)
    }

    private var failoverPrompt: TopPrompt {
        TopPrompt(
            title: "No member leads. Which one shall?",
            choices: membersWithReachableAPI.map { member in
                TopPrompt.Choice(
                    name: "\(member.name)  \(member.lagText)",
                    explanation:
                        "\(member.name) takes over as it is. What it has not received from the last leader is lost.",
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
                        ? "Nothing can be written until \(member.name) is up again, usually for some seconds. No replica takes over."
                        : "The clients of \(member.name) lose their connections. The leader is not touched.",
                    patronictlArguments: ["restart", scope, member.name.text, "--force"])
            })
    }

    private var reinitializePrompt: TopPrompt {
        let cost = reinitSizeAndDurationText.map { " (\($0))" } ?? ". This may take long"
        return TopPrompt(
            title: "Delete all data and copy them anew on",
            choices: membersWithReachableAPI.filter { !$0.isLeader }.map { member in
                TopPrompt.Choice(
                    name: "\(member.name)  \(member.problem?.shortLabel ?? "is well")",
                    explanation:
                        "All data on \(member.name) are deleted and copied anew from another member\(cost); until then \(member.name)"
                        + " answers no query and can't take over.",
                    patronictlArguments: ["reinit", scope, member.name.text], promptAnswers: ["y"])
            })
    }

    private var pausePrompt: TopPrompt {
        let choice =
            settings.isPaused
            ? TopPrompt.Choice(
                name: "end maintenance mode",
                explanation:
                    "The agents take care of PostgreSQL again. If no member leads, a replica takes over at once.",
                patronictlArguments: ["resume", scope, "--wait"])
            : TopPrompt.Choice(
                name: "start maintenance mode",
                explanation:
                    "PostgreSQL goes on as it is, and you may stop and start it yourself. No replica takes over if the leader"
                    + " fails, until you end maintenance mode.",
                patronictlArguments: ["pause", scope, "--wait"])
        return TopPrompt(title: "Maintenance mode is \(settings.isPaused ? "on" : "off")", choices: [choice])
    }
}

extension Assessment.Member {
    /// The member's replication lag as text.
    var lagText: String { lag.map { "\($0.humanReadable) behind" } ?? "lag unknown" }
}

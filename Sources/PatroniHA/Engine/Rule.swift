// Rules and rule tables. Rules are evaluated in order, and the first match decides.

/// The input of the rules: the observation, the facts gathered in this HA cycle, and the state from earlier cycles.
package struct Situation: Sendable {
    package let observation: Observation
    package let ruleState: RuleState
    package let facts: CycleFacts

    package init(_ observation: Observation, _ ruleState: RuleState, _ facts: CycleFacts = CycleFacts()) {
        self.observation = observation
        self.ruleState = ruleState
        self.facts = facts
    }
}

/// One rule, with a name for tests and flight records, an explanation, and a function that returns a decision if the
/// rule matches.
package struct Rule: Sendable {
    package let name: String
    /// States the condition and what the agent does. The manual and `patronictl why` show it without context.
    package let explanation: String
    let decide: @Sendable (Situation) -> Decision?

    package init(_ name: String, _ explanation: String, decide: @escaping @Sendable (Situation) -> Decision?) {
        self.name = name
        self.explanation = explanation
        self.decide = decide
    }
}

/// An ordered list of rules for one kind of situation.
package struct RuleTable: Sendable {
    package let name: String
    /// Describes when this table applies.
    package let explanation: String
    let applies: @Sendable (Situation) -> Bool
    package let rules: [Rule]
    /// The full name of each rule, in the form `table/rule`.
    private let qualifiedRuleNames: [String]

    package init(
        _ name: String, _ explanation: String, when applies: @escaping @Sendable (Situation) -> Bool, _ rules: [Rule]
    ) {
        self.name = name
        self.explanation = explanation
        self.applies = applies
        self.rules = rules
        qualifiedRuleNames = rules.map { "\(name)/\($0.name)" }
    }
}

/// A decision, and the rule it came from.
package struct RuleVerdict: Sendable, Hashable, Codable {
    package let decision: Decision
    /// The full name of the rule, in the form `table/rule`.
    package let ruleName: String

    private enum CodingKeys: String, CodingKey { case decision, ruleName = "rule" }
}

extension RuleTable {
    /// Returns the table without the named rules (`table/rule`). Tests and simulations use this to inject a fault that
    /// they must detect.
    package func removingRules(named names: Set<String>) -> RuleTable {
        RuleTable(
            name, explanation, when: applies,
            zip(rules, qualifiedRuleNames).compactMap { names.contains($1) ? nil : $0 })
    }

    package func firstMatchingVerdict(for situation: Situation) -> RuleVerdict? {
        guard applies(situation) else { return nil }
        for index in rules.indices {
            if let decision = rules[index].decide(situation) {
                return RuleVerdict(decision: decision, ruleName: qualifiedRuleNames[index])
            }
        }
        return nil
    }
}

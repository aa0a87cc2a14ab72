// The declaration of what a remembered fact is about, and so of when it expires.

/// What a fact is about. A fact in memory also ends with the agent process, and so with the boot.
struct FactScope: OptionSet, Sendable {
    let rawValue: UInt8

    /// The content of this member's data directory.
    static let dataCopy = FactScope(rawValue: 1)
    /// The system identifier.
    static let database = FactScope(rawValue: 2)
    /// Whether the cluster is a standby cluster.
    static let clusterRole = FactScope(rawValue: 4)
}

/// A property of `Owner` that is valid only until a part of its scope changes.
struct RememberedFact<Owner> {
    fileprivate let scope: FactScope
    fileprivate let discard: (inout Owner) -> Void

    init<Value>(_ path: WritableKeyPath<Owner, Value?>, about scope: FactScope) {
        self.init(about: scope) { $0[keyPath: path] = nil }
    }

    init(about scope: FactScope, discard: @escaping (inout Owner) -> Void) {
        (self.scope, self.discard) = (scope, discard)
    }
}

/// A type that remembers facts. It compares their scopes with each observation, before anything reads the facts.
protocol FactOwner {
    static var rememberedFacts: [RememberedFact<Self>] { get }
}

extension FactOwner {
    mutating func discardFacts(about changed: FactScope) {
        if changed.isEmpty { return }
        for fact in Self.rememberedFacts where !fact.scope.isDisjoint(with: changed) { fact.discard(&self) }
    }
}

// The exceptions to the house rules, each with its reason. A list that grows is a design that drifts.

enum Allowed {
    /// Rule → file → why it is safe there.
    static let words: [String: [String: String]] = [
        "unchecked": [
            "Sources/PatroniSimulation/Engine/SimulationWorld.swift":
                "one thread runs all of a history's tasks; nobody else sees it",
            "Sources/PatroniPlatform/Fencer.swift": "memory that two processes share, changed by single atomic writes",
        ],
        "clock": [
            "Sources/PatroniHTTP/Client/DNSCache.swift": "NIO's timers take deadlines on NIO's clock",
            "Sources/PatroniHTTP/Client/TCPConnector.swift": "NIO's timers take deadlines on NIO's clock",
        ],
        "Any": [
            "Sources/PatroniHTTP/Client/HTTPExchange.swift": "the signature of NIO's handler says so",
            "Sources/PatroniHTTP/Server/ServerConnection.swift": "the signature of NIO's handler says so",
            "Sources/PatroniSupport/JSONEncoding.swift": "the signature of Encoder says so",
            "Sources/PatroniSupport/JSONDecoding.swift": "the signature of Decoder says so",
        ],
    ]

    /// File → why it must be longer than 400 lines.
    static let longFiles: [String: String] = [:]

    /// `file function` → why it must be longer than 70 lines.
    static let longFunctions: [String: String] = [:]

    /// File → why it says the old name of the primary in other ways than the quotations below.
    static let oldRoleName: [String: String] = [
        "docs/dev/conformance-ids.tsv": "names of facts about old spellings",
        "docs/dev/conformance-facts.md": "written from conformance-ids.tsv",
        "Tests/PatroniDCSTests/ConsulAgent.swift": "Consul's own name of a token",
    ]

    /// Patroni's old spellings that must be understood, written exactly so; and PostgreSQL's own word.
    static let quotedOldSpellings = [
        "postmaster", "\"master\"", "`master`", "'master'", "master_start_timeout", "master_stop_timeout",
        "patroni_master",
        "/master", "system:masters",
    ]
}

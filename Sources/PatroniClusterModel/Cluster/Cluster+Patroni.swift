// Recognizes the members that run Patroni.

extension Member {
    /// Whether the member key has none of the fields that patroni-swift adds.
    package var runsPatroni: Bool {
        patroniVersion != nil && instance == nil && fencingMechanisms == nil && sealedFailoverStatus == nil
    }
}

extension Cluster {
    /// The limit of a forecast, or nil if no member runs Patroni.
    package var caveatAboutPatroniMembers: String? {
        let names = members.filter(\.runsPatroni).map(\.name.text)
        guard !names.isEmpty else { return nil }
        return """
            Patroni runs on \(names.joined(separator: ", ")), but this forecast applies the rules of patroni-swift. Patroni \
            can stop writes earlier in a DCS outage, wait longer for a preferred member, and promote a member that \
            patroni-swift would not
            """
    }
}

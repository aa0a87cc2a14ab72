// Parses the arguments of `what-if`.

import PatroniAssessment
import PatroniClusterModel
import PatroniDiagnostics

struct WhatIfArguments: Equatable {
    enum Query: Equatable {
        case event(WhatIf)
        /// A file with changes to the dynamic configuration.
        case applyConfigurationFile(String)
    }

    var scope: String?
    var query: Query

    static let usage = """
        NODE dies             the member's node fails
        NODE is isolated      a network partition isolates the member
        site SITE dies        all nodes in the site fail
        DCS is unreachable    no member can reach the DCS
        switchover to NODE    a planned switchover to the member
        apply FILE            a configuration change, as with edit-config --apply
        """

    /// Parses the arguments, which can start with the cluster name. Returns nil if they match no known form.
    init?(_ typed: [String]) {
        // The whole query can be quoted as one argument.
        let words = typed.count == 1 ? typed[0].split(separator: " ").map(String.init) : typed
        guard let (length, question) = Self.parseQuery(words), words.count <= length + 1 else { return nil }
        self.query = question
        scope = words.count > length ? words.first : nil
    }

    private static func parseQuery(_ words: [String]) -> (Int, Query)? {
        guard let last = words.last else { return nil }
        func before(_ count: Int) -> [String] { Array(words.dropLast(count)) }
        if words.suffix(3) == ["store", "is", "gone"] { return (3, .event(.dcsOutage)) }
        if words.suffix(3) == ["DCS", "is", "unreachable"] { return (3, .event(.dcsOutage)) }
        if words.suffix(2) == ["is", "isolated"], let name = before(2).last {
            return (3, .event(.networkPartition(MemberName(name))))
        }
        if last == "dies", before(2).last == "site", let site = Site(named: before(1).last) {
            return (3, .event(.siteFailure(site)))
        }
        if last == "dies", let name = before(1).last { return (2, .event(.hostFailure(MemberName(name)))) }
        if words.suffix(3) == ["is", "cut", "off"], let name = before(3).last {
            return (4, .event(.networkPartition(MemberName(name))))
        }
        if before(1).suffix(2) == ["switchover", "to"] { return (3, .event(.switchover(to: MemberName(last)))) }
        if before(1).last == "apply" { return (2, .applyConfigurationFile(last)) }
        return last == "switchover" ? (1, .event(.switchover(to: nil))) : nil
    }
}

// The part of a major upgrade's plan that lets replicas link their own table files into the upgraded cluster.

import PatroniSupport

/// The files that pg_upgrade has created on the leader, and a map of the relations that it has kept.
package struct UpgradeBundle: Sendable, Hashable, Codable {
    /// The SHA-256 digest of the archive, in hexadecimal.
    package var digest: String
    /// The start of the old primary's shutdown checkpoint.
    package var finalCheckpoint: LSN
    /// The values in the old primary's control file that a replica's control file must have too.
    package var finalControlValues: [String]
    /// The name of the WAL segment in which the replay of the new cluster begins.
    package var firstSegment: String

    private enum CodingKeys: String, CodingKey { case digest, finalCheckpoint, finalControlValues, firstSegment }

    package init(digest: String, finalCheckpoint: LSN, finalControlValues: [String], firstSegment: String) {
        (self.digest, self.finalCheckpoint) = (digest, finalCheckpoint)
        (self.finalControlValues, self.firstSegment) = (finalControlValues, firstSegment)
    }

    fileprivate init?(json: JSON) {
        guard let digest = json["sha256"]?.string, let checkpoint = json["checkpoint"]?.string.flatMap({ LSN($0) }),
            let values = json["control"]?.array, let segment = json["segment"]?.string, segment.utf8.count == 24,
            segment.allSatisfy(\.isHexDigit)
        else { return nil }
        self.init(
            digest: digest, finalCheckpoint: checkpoint, finalControlValues: values.compactMap(\.string),
            firstSegment: segment)
    }

    fileprivate var json: JSON {
        [
            "sha256": .string(digest), "checkpoint": .string("\(finalCheckpoint)"),
            "control": .array(finalControlValues.map(JSON.string)), "segment": .string(firstSegment),
        ]
    }
}

/// Which replicas link their files, and when.
///
/// A linked replica no longer has a copy of the old cluster. One replica, the *reserve*, therefore keeps its copy until
/// another one has caught up with the upgraded primary.
package struct ReplicaLinkPlan: Sendable, Hashable, Codable {
    /// When a member is allowed to link its files.
    package enum Turn: Sendable, Hashable {
        case now
        /// The member is the reserve, and waits for the replicas that link first.
        case afterAnotherReplica
        /// No replica links first, so waiting would only delay the base backup.
        case onlyIfRedundant
    }

    /// The members for which the rehearsal has found no obstacle.
    package var members: [MemberName]
    /// Whether the operator has chosen to keep no copy of the old cluster.
    package var linksLastReplica: Bool
    /// It is set by the commit, unless the leader could not create it.
    package var bundle: UpgradeBundle?
    /// Why the commit has no bundle.
    package var problem: String?
    /// It is set by the commit if at least two replicas have received the old primary's shutdown checkpoint.
    package var reserve: MemberName?

    private enum CodingKeys: String, CodingKey { case members, linksLastReplica, bundle, problem, reserve }

    package init(members: [MemberName], linksLastReplica: Bool) {
        (self.members, self.linksLastReplica) = (members, linksLastReplica)
    }

    package func turn(of member: MemberName) -> Turn {
        if linksLastReplica { return .now }
        guard let reserve else { return .onlyIfRedundant }
        return reserve == member ? .afterAnotherReplica : .now
    }

    /// `complete` are the replicas that have all WAL of the old cluster. The reserve is the one that the upgraded primary
    /// needs least as its first standby.
    package mutating func chooseReserve(among complete: [Member]) {
        func usefulness(_ member: Member) -> [Int] {
            let tags = member.tags
            let traits = [
                members.contains(member.name), tags.canBeSynchronous, tags.isEligibleForPromotion,
                tags.replicateFrom == nil,
            ]
            return traits.map { $0 ? 1 : 0 } + [tags.failoverPriority]
        }
        let ordered = complete.sorted { $0.name > $1.name }
        let least = ordered.min { usefulness($0).lexicographicallyPrecedes(usefulness($1)) }
        reserve = complete.count > 1 && !linksLastReplica ? least?.name : nil
    }

    init?(json: JSON) {
        guard let names = json["members"]?.array else { return nil }
        self.init(members: names.compactMap(\.string).map { MemberName($0) }, linksLastReplica: json["last"] == true)
        bundle = json["bundle"].flatMap(UpgradeBundle.init(json:))
        problem = json["problem"]?.string
        reserve = json["reserve"]?.string.map { MemberName($0) }
    }

    var json: JSON {
        var out: JSONObject = ["members": .array(members.map { .string($0.text) }), "last": .bool(linksLastReplica)]
        out["bundle"] = bundle?.json
        out["problem"] = problem.map(JSON.string)
        out["reserve"] = reserve.map { .string($0.text) }
        return .object(out)
    }
}

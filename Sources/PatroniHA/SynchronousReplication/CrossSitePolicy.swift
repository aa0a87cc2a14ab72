// Applies `synchronous_cross_site` to the replicas of one primary.

import PatroniClusterModel

/// Determines which replicas can be synchronous standbys, and which of them are preferred (NEXT-025 to NEXT-036).
///
/// A replica without a site could be anywhere, so it is neither local nor remote.
package struct CrossSitePolicy: Sendable, Hashable {
    private let mode: CrossSiteMode
    private let primarySite: Site?

    /// A primary without a site behaves as in the mode `any`.
    package init(_ mode: CrossSiteMode, primarySite: Site?) {
        self.mode = primarySite == nil ? .any : mode
        self.primarySite = primarySite
    }

    /// Whether a replica in `site` is allowed to confirm commits.
    package func allows(_ site: Site?) -> Bool { mode != .localOnly && mode != .remoteOnly || prefers(site) }

    /// Whether a replica in `site` is selected even if it is not needed to reach `synchronous_node_count`.
    func prefers(_ site: Site?) -> Bool {
        switch mode {
        case .any, .balanced: true
        case .localOnly, .preferLocal: site == primarySite
        case .remoteOnly, .preferRemote: site != nil && site != primarySite
        }
    }

    /// Returns `replicas` in the order of selection. Replicas that the mode does not distinguish keep their order.
    func ordered(_ replicas: [Member]) -> [Member] {
        guard mode == .balanced else {
            return replicas.filter { prefers($0.site) } + replicas.filter { !prefers($0.site) }
        }
        // Each round takes one replica from every remote site, and then one from the local site. The remote sites are in the
        // order of their best replicas (V5-025).
        let sites = replicas.compactMap(\.site).reduce(into: [Site]()) { if !$0.contains($1) { $0.append($1) } }
        let groups = (sites.filter { $0 != primarySite } + sites.filter { $0 == primarySite }).map { site in
            replicas.filter { $0.site == site }
        }
        let rounds = replicas.indices.flatMap { round in groups.compactMap { $0.dropFirst(round).first } }
        return rounds + replicas.filter { $0.site == nil }
    }
}

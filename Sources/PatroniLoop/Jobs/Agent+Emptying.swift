// Deletes a member's data for a new copy, but never the last usable data.

import PatroniClusterModel
import PatroniHA
import PatroniPorts
import PatroniSupport

extension Agent {
    /// A server that does not stop in time is killed (HA-412).
    func empty(for source: CloneSource) async throws(JobFailure) {
        await askForRelease()
        defer { synchronous.asksForRelease(false) }
        if let why = await reasonToKeepData(source) { throw JobFailure(why) }
        try await parts.server.postmaster.stop(.immediate, by: now + settings.retryTimeout)
        await parts.server.lostWAL.preserveLostWAL(
            comparedWith: source == .remote ? upstream(.remote) : Upstream(member: cluster?.leaderMember))
        try await parts.server.bootstrapper.removeDataDirectory()
    }

    /// Checked when the request arrives, so that the operator hears the reason. The job checks again.
    func reasonToKeepData(force: Bool, fromLeader: Bool) async -> String? {
        switch answer(.reinitialize(force: force, fromLeader: fromLeader)) {
        case .begin(.reinitialize(let source), _): await reasonToKeepData(source)
        case .begin(.reinitializeFromLeader(let leader), _): await reasonToKeepData(.leader(leader))
        case .begin, .refused: nil
        }
    }

    func reasonToKeepData(_ source: CloneSource) async -> String? {
        await whatIsMissing(for: source).map { "nothing is thrown away, as \($0)" }
    }

    /// The leader that the rules saw may be dead by now, and this member its successor; it may even lead already, through a
    /// request whose answer was lost.
    private func whatIsMissing(for source: CloneSource) async -> String? {
        let copied: MemberName
        switch source {
        case .remote:
            do throws(JobFailure) { _ = try remote() } catch { return error.explanation }
            return nil
        case .noLeader: return "nobody leads"
        case .leader(let name), .replica(let name): copied = name
        }
        if lease.isAsking { return "this member has asked for the leader key" }
        let seen: Cluster
        do throws(StoreFailure) { seen = try await parts.store.readNewest(by: storeDeadline()) } catch {
            return "the store doesn't say who leads: \(error)"
        }
        guard let leader = seen.leader?.name else { return "nobody leads" }
        if leader == me { return "this member leads" }
        if seen.sync.leader?.matches(me) == true { return "\(leader) has not taken over in /sync yet" }
        guard let member = seen.member(copied) else { return "\(copied) is not in the store any more" }
        let isAlive = await parts.server.monitor.isReachable(member, by: now + Self.lookLimit)
        return isAlive ? nil : "\(copied) gives no sign of life"
    }
}

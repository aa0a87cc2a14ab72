// The parsed response of a member to `GET /patroni`.

import PatroniClusterModel
import PatroniDiagnostics
import PatroniSupport

struct ReportedStatus: Sendable {
    struct Stream: Sendable {
        var name: MemberName
        var isSynchronous: Bool
    }

    /// The fields that an election evaluates.
    let peer: PeerResponse
    let role: MemberRole?
    var state: MemberState? { peer.state }
    let replicationState: String?
    let receivedPosition: LSN?
    let isReplayPaused: Bool
    let isFailsafeActive: Bool
    /// False for Patroni.
    let reportsProgram: Bool
    let slotProblems: [String: SlotProblem]
    /// The clients that stream from the member.
    let streams: [Stream]

    init?(page: JSON) {
        guard let peer = PeerResponse(statusPage: page) else { return nil }
        self.peer = peer
        role = page["role"]?.string.flatMap(MemberRole.init(parsing:))
        replicationState = page["replication_state"]?.string
        receivedPosition = page["xlog"]?["received_location"]?.int.flatMap(LSN.init(number:))
        isReplayPaused = page["xlog"]?["paused"] == true
        isFailsafeActive = page["failsafe_mode_is_active"] == true
        reportsProgram = page["program"] != nil
        slotProblems = SlotProblem.all(in: page)
        streams = (page["replication"]?.array ?? []).compactMap { row in
            guard row["state"] == "streaming", let name = row["application_name"]?.string else { return nil }
            return Stream(name: MemberName(name), isSynchronous: ["sync", "quorum"].contains(row["sync_state"]))
        }
    }
}

extension Member {
    mutating func updatePositions(from status: ReportedStatus) {
        (receivedPosition, replayedPosition) = (status.receivedPosition, status.peer.replayedPosition)
        position = status.peer.position
    }
}

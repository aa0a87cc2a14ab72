// The currently active faults of the model DCS.

struct ModelDCSFaults {
    /// The number of active outages, which can overlap. The DCS does not respond during an outage.
    var activeOutageCount = 0
    /// The additional latency of every request.
    var extraLatency: Duration = .zero
    var isFull = false
    /// The percentage of DCS requests that are lost, by member index. `responseLossPercentByMember` is the same for
    /// responses.
    var requestLossPercentByMember: [Int: Int] = [:]
    var responseLossPercentByMember: [Int: Int] = [:]
    /// The additional delay of conditional writes, by member.
    var writeDelayByMember: [Int: Duration] = [:]

    /// The DCS server that responds without a quorum, if any.
    var hungServer: HungDCSServer?
    /// A snapshot of the DCS, saved so that a `dcsRestore` fault can restore it later.
    var backup: ModelDCS?
    /// Increases with each election among the DCS servers.
    var raftTerm = 1

    /// The requests that arrived during the DCS outage and are executed when it ends. They are lost if the DCS servers
    /// restart.
    var bufferedRequests: [() -> Void] = []

    var isAnyActive: Bool {
        isDown || isFull || hungServer != nil || extraLatency > .zero || !requestLossPercentByMember.isEmpty
            || !responseLossPercentByMember.isEmpty
            || !writeDelayByMember.isEmpty
    }

    var isDown: Bool { activeOutageCount > 0 }
}

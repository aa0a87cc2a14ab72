// The store's present faults.

struct StoreTrouble {
    /// The store doesn't answer. Counted, because outages may overlap.
    var outages = 0
    /// Every request takes this much longer.
    var delay: Duration = .zero
    /// By member: the percentages of its requests and answers that get lost.
    var lostRequests: [Int: Int] = [:]
    var lostAnswers: [Int: Int] = [:]
    /// By member: the additional delay of its conditional writes.
    var strayWrites: [Int: Duration] = [:]

    /// One of the store's servers answers for itself alone.
    var hung: HungServer?
    /// The contents that a restore brings back.
    var backup: ModelStore?
    /// Grows with each election among its servers.
    var term = 1

    /// Requests that arrived during the outage. They are lost when the servers restart.
    var held: [() -> Void] = []

    var isTroubled: Bool {
        isOut || hung != nil || delay > .zero || !lostRequests.isEmpty || !lostAnswers.isEmpty || !strayWrites.isEmpty
    }

    var isOut: Bool { outages > 0 }
}

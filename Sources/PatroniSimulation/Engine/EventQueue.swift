// A binary heap of scheduled simulation events, ordered by time. Simultaneous events run in the order in which they
// were scheduled.

import PatroniSupport

struct EventQueue {
    /// A heap entry. It refers to its closure by an index into `actions`, so that reordering the heap moves only
    /// integers.
    private struct Event {
        var at: Moment
        var sequenceNumber: Int
        var actionIndex: Int

        func isBefore(_ other: Event) -> Bool { at == other.at ? sequenceNumber < other.sequenceNumber : at < other.at }
    }

    private var heap: [Event] = []
    private var actions: [(() -> Void)?] = []
    private var freeSlots: [Int] = []
    private var scheduledCount = 0

    var nextEventTime: Moment? { heap.first?.at }

    mutating func add(at moment: Moment, _ action: @escaping () -> Void) {
        scheduledCount += 1
        let event = Event(at: moment, sequenceNumber: scheduledCount, actionIndex: allocateSlot(action))
        var child = heap.count
        heap.append(event)
        while child > 0 {
            let parent = (child - 1) / 2
            guard event.isBefore(heap[parent]) else { break }
            heap[child] = heap[parent]
            child = parent
        }
        heap[child] = event
    }

    private mutating func allocateSlot(_ action: @escaping () -> Void) -> Int {
        guard let place = freeSlots.popLast() else {
            actions.append(action)
            return actions.count - 1
        }
        actions[place] = action
        return place
    }

    mutating func popFirst() -> (at: Moment, action: () -> Void)? {
        guard let first = heap.first, let action = actions[first.actionIndex] else { return nil }
        actions[first.actionIndex] = nil
        freeSlots.append(first.actionIndex)
        let last = heap.removeLast()
        if !heap.isEmpty { siftDown(last) }
        return (first.at, action)
    }

    private mutating func siftDown(_ event: Event) {
        var place = 0
        while true {
            var child = 2 * place + 1
            guard child < heap.count else { break }
            if child + 1 < heap.count, heap[child + 1].isBefore(heap[child]) { child += 1 }
            guard heap[child].isBefore(event) else { break }
            heap[place] = heap[child]
            place = child
        }
        heap[place] = event
    }

    mutating func removeAll() {
        heap = []
        actions = []
        freeSlots = []
    }
}

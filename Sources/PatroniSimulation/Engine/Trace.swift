// Records the events of a simulation run as a hash for comparing runs and, on request, as a readable log.

import PatroniSupport

/// The source of a trace line.
enum TraceSource: Hashable {
    case member(Int)
    case dcs
    case fault
    case operatorCommand
    case simulator

    fileprivate var hashInput: UInt64 {
        switch self {
        case .member(let index): UInt64(index)
        case .dcs: 100
        case .fault: 101
        case .operatorCommand: 102
        case .simulator: 103
        }
    }
}

struct Trace {
    /// The hash of all events. It is the same for every run of a seed.
    private(set) var hash: UInt64 = 0xCBF2_9CE4_8422_2325
    /// Receives the readable log. If nil, no text is generated.
    var output: ((Moment, TraceSource, String) -> Void)?

    private mutating func mixIntoHash(_ value: UInt64) {
        hash = (hash ^ value) &* 0x0000_0100_0000_01B3 &+ (hash >> 29)
    }

    /// Adds an event to the hash.
    mutating func addToHash(_ at: Moment, _ actor: TraceSource, _ what: StaticString, _ value: Int = 0) {
        mixIntoHash(UInt64(bitPattern: at.nanoseconds) &+ actor.hashInput)
        mixIntoHash(UInt64(UInt(bitPattern: value)))
        what.withUTF8Buffer { text in for byte in text { mixIntoHash(UInt64(byte)) } }
    }

    mutating func addToHash(_ at: Moment, _ actor: TraceSource, named name: String) {
        mixIntoHash(UInt64(bitPattern: at.nanoseconds) &+ actor.hashInput)
        var bytes: UInt64 = 0
        for byte in name.utf8 { bytes = bytes &* 31 &+ UInt64(byte) }
        mixIntoHash(bytes)
    }

    /// Adds a line to the readable log. It does not affect the hash.
    func log(_ at: Moment, _ actor: TraceSource, _ text: @autoclosure () -> String) {
        if let output { output(at, actor, text()) }
    }
}

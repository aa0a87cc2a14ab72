// A deterministic random number generator: each seed yields one sequence.

import PatroniSupport

/// SplitMix64: small, fast, and good enough to choose faults.
struct RandomSource: RandomNumberGenerator {
    private var state: UInt64
    /// If true, every draw returns the middle of its range instead of a random value. Two runs of a scenario then
    /// differ only in the agents' decisions.
    var usesTypicalValues = false

    init(seed: UInt64) { state = seed }

    mutating func next() -> UInt64 {
        state &+= 0x9E37_79B9_7F4A_7C15
        var mixed = state
        mixed = (mixed ^ (mixed >> 30)) &* 0xBF58_476D_1CE4_E5B9
        mixed = (mixed ^ (mixed >> 27)) &* 0x94D0_49BB_1331_11EB
        return mixed ^ (mixed >> 31)
    }

    /// Returns a new, independent generator seeded from this one. Later draws from either generator do not affect the
    /// other.
    mutating func fork() -> RandomSource {
        var other = RandomSource(seed: next())
        other.usesTypicalValues = usesTypicalValues
        return other
    }

    mutating func integer(below limit: Int) -> Int {
        usesTypicalValues ? limit / 2 : Int(next() % UInt64(max(1, limit)))
    }
    mutating func chance(_ percent: Int) -> Bool { integer(below: 100) < percent }
    mutating func pick<Element>(_ elements: [Element]) -> Element { elements[integer(below: elements.count)] }

    mutating func duration(_ range: ClosedRange<Duration>) -> Duration {
        let (low, high) = (range.lowerBound.inNanoseconds, range.upperBound.inNanoseconds)
        if usesTypicalValues { return .nanoseconds((low + high) / 2) }
        return .nanoseconds(low + Int64(next() % UInt64(high - low + 1)))
    }
}

// The time limit of a command, as written on the command line.

import ArgumentParser

/// A duration such as `90s`, `8m` or `2h`.
struct TimeBudget: ExpressibleByArgument, Sendable {
    let duration: Duration

    init?(argument: String) {
        let units: [Character: Int] = ["s": 1, "m": 60, "h": 3600]
        guard let unit = argument.last.flatMap({ units[$0] }), let number = Int(argument.dropLast()),
            (1...100_000).contains(number)
        else { return nil }
        duration = .seconds(number * unit)
    }
}

// `patroni-simulator mutations`: checks that the simulator detects deliberate bugs.

import ArgumentParser
import PatroniPlatform
import PatroniSupport
import Synchronization
import SystemPackage

struct MutationsCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "mutations",
        abstract: "Inject deliberate bugs (mutations) and search for a seed that detects each one.")

    @Option(name: .customLong("only"), help: "Run only the mutations whose name contains this string.") var only:
        String?
    @Flag(name: .customLong("all"), help: "Include the mutations that no history has detected yet.") var all = false
    @Option(
        name: .customLong("limit"), help: "Maximum number of seeds per mutation. Overrides each mutation's own limit.")
    var limit: Int?
    @Option(name: .customLong("jobs"), help: "Number of mutations to run in parallel.") var jobs = 1
    @Option(name: .customLong("for"), help: "Time limit for the search, for example 90s, 8m or 2h.")
    var budget: TimeBudget?
    @Option(
        name: .customLong("known"),
        help: "Markdown file with the results table of an earlier run. Its seeds are tried first.")
    var known: String?
    @Option(name: .customLong("write"), help: "Markdown file whose results table is replaced.") var write: String?

    func validate() throws {
        if write != nil, only != nil { throw ValidationError("--write and --only cannot be used together") }
    }

    func run() throws {
        let known = try known.map { try MutationTable(in: FilePath($0)).revealingSeedsByMutation } ?? [:]
        let table = try write.map { try MutationTable(in: FilePath($0)) }
        let end = budget.map { SystemClock().now + $0.duration }
        let mutations = (all ? Mutation.all : Mutation.detectable).filter { only.map($0.name.contains) ?? true }
        let work = MutationQueue(mutations)
        try SimulationThreads.run(jobs) { [limit] in
            work.process { $0.findRevealingSeed(limit: limit, knownSeed: known[$0.name], until: end) }
        }
        let results = work.results
        func names(_ finding: MutationResult.Finding) -> String {
            results.filter { $0.finding == finding }.map(\.mutation.name).joined(separator: ", ")
        }
        Output.line("\(results.count { $0.isCaught }) of \(results.count) mutations were detected.")
        let open = names(.timedOut)
        if !open.isEmpty {
            Output.line(
                "The search timed out for: \(open). Run \"make mutations\" to find and save new seeds.")
        }
        guard names(.missed).isEmpty else {
            Output.line("Not detected: \(names(.missed))")
            throw ExitCode(1)
        }
        try table?.write(results)
    }
}

/// A queue of mutations that several threads share.
private final class MutationQueue: Sendable {
    private struct State {
        var next = 0
        var results: [MutationResult?]
    }

    private let mutations: [Mutation]
    private let state: Mutex<State>

    init(_ mutations: [Mutation]) {
        self.mutations = mutations
        state = Mutex(State(results: mutations.map { _ in nil }))
    }

    var results: [MutationResult] { state.withLock { $0.results.compactMap(\.self) } }

    func process(_ run: (Mutation) -> MutationResult) {
        while true {
            let number = state.withLock { state in
                defer { state.next += 1 }
                return state.next
            }
            guard number < mutations.count else { return }
            let result = run(mutations[number])
            if case .caught(let seed, let invariant) = result.finding {
                Output.line("\(result.mutation.name): seed \(seed) violates invariant \(invariant)")
            }
            state.withLock { $0.results[number] = result }
        }
    }
}

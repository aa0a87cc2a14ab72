// Checks whether the fencer or a watchdog device would stop a primary if the agent hangs.

import PatroniConfiguration
import PatroniPlatform
import PatroniPostgres

extension Preflight {
    /// Checks the guards without starting them, because opening a watchdog device starts its countdown.
    func guardFinding(_ search: PostmasterSearch) -> Finding {
        let blindness: String? =
            switch search {
            case .found(let server): Fencer.obstacle(to: server.process)
            case .unclear(let why): why
            case .stopped: nil
            }
        return Self.guardFinding(
            fencer: local.fencer, watchdog: local.watchdog.mode,
            problem: LeaseGuards.problem(with: local.watchdog, configuration.cluster), blindness: blindness)
    }

    /// `fencerObstacle` is the reason why the fencer could not terminate the running server.
    static func guardFinding(
        fencer: FencerMode, watchdog: WatchdogSettings.Mode, problem: WatchdogProblem?, blindness: String? = nil
    ) -> Finding {
        let name = "guards"
        if fencer == .required, let blindness {
            return Finding(
                name, .bad, "fencer.mode is required, and this member may not lead: \(blindness)",
                remedy: "let this user see PostgreSQL's processes (hidepid of /proc), or set fencer.mode to automatic")
        }
        let isFenced = fencer != .off && blindness == nil
        let summary = LeaseGuards.summary(
            fencer: isFenced ? nil : blindness ?? "fencer.mode is off", watchdog: problem?.saw)
        guard let problem else { return .good(name, summary) }
        if watchdog == .required {
            return Finding(
                name, .bad, "watchdog.mode is required, and this member may not lead: \(problem.saw)",
                remedy: "\(problem.remedy),\nor set watchdog.mode to automatic")
        }
        if isFenced { return .good(name, "\(summary); no watchdog: \(problem.saw)") }
        return Finding(
            name, .doubtful, "\(summary). When this program hangs, PostgreSQL may accept writes beside another primary",
            remedy: blindness == nil ? "set fencer.mode to automatic" : nil)
    }
}

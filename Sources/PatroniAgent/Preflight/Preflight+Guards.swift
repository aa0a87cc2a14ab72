// Checks whether the fencer or a watchdog device would stop a primary if the agent hangs.

import PatroniConfiguration
import PatroniPlatform
import PatroniPostgres

extension Preflight {
    /// Checks the fencer and the watchdog device without starting them, because opening a watchdog device starts its
    /// countdown.
    func guardFinding(_ search: PostmasterSearch) -> Finding {
        let fencerObstacle: String? =
            switch search {
            case .found(let server): Fencer.accessProblem(for: server.process)
            case .inconclusive(let why): why
            case .stopped: nil
            }
        return Self.guardFinding(
            fencer: local.fencer, watchdog: local.watchdog.mode,
            problem: LeaseGuards.problem(with: local.watchdog, configuration.cluster), fencerObstacle: fencerObstacle)
    }

    /// Builds the finding about the fencer and the watchdog. `fencerObstacle` is the reason why the fencer could not
    /// terminate the running PostgreSQL server.
    static func guardFinding(
        fencer: FencerMode, watchdog: WatchdogSettings.Mode, problem: WatchdogProblem?, fencerObstacle: String? = nil
    ) -> Finding {
        let name = "guards"
        if fencer == .required, let fencerObstacle {
            return Finding(
                name, .failure, "fencer.mode is required, and this member may not lead: \(fencerObstacle)",
                remedy: "let this user see PostgreSQL's processes (hidepid of /proc), or set fencer.mode to automatic")
        }
        let isFenced = fencer != .off && fencerObstacle == nil
        let summary = LeaseGuards.summary(
            fencer: isFenced ? nil : fencerObstacle ?? "fencer.mode is off", watchdog: problem?.finding)
        guard let problem else { return .ok(name, summary) }
        if watchdog == .required {
            return Finding(
                name, .failure, "watchdog.mode is required, and this member may not lead: \(problem.finding)",
                remedy: "\(problem.remedy),\nor set watchdog.mode to automatic")
        }
        if isFenced { return .ok(name, "\(summary); no watchdog: \(problem.finding)") }
        return Finding(
            name, .warning, "\(summary). When this program hangs, PostgreSQL may accept writes beside another primary",
            remedy: fencerObstacle == nil ? "set fencer.mode to automatic" : nil)
    }
}

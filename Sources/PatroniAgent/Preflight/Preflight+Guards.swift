// Checks whether the fencer or a watchdog device would stop a primary if the agent hangs.

import PatroniConfiguration
import PatroniPlatform
import PatroniPostgres

extension Preflight {
    /// Checks the fencer and the watchdog device without starting them, because opening a watchdog device starts its
    /// countdown.
    func fencerAndWatchdogFinding(_ search: PostmasterSearch) -> PreflightFinding {
        let fencerObstacle: String? =
            switch search {
            case .found(let server): Fencer.reasonCannotKill(server.process)
            case .inconclusive(let why): why
            case .stopped: nil
            }
        return Self.fencerAndWatchdogFinding(
            fencer: localConfiguration.fencerMode, watchdog: localConfiguration.watchdog.mode,
            problem: LeaseGuards.problem(with: localConfiguration.watchdog, configuration.cluster),
            fencerObstacle: fencerObstacle)
    }

    /// Builds the finding about the fencer and the watchdog. `fencerObstacle` is the reason why the fencer could not
    /// terminate the running PostgreSQL server.
    static func fencerAndWatchdogFinding(
        fencer: FencerMode, watchdog: WatchdogSettings.Mode, problem: WatchdogProblem?, fencerObstacle: String? = nil
    ) -> PreflightFinding {
        let name = "guards"
        if fencer == .required, let fencerObstacle {
            return PreflightFinding(
                name, .failure,
                """
                this member cannot become leader, because "fencer.mode" is "required" and the fencer (the process that \
                kills the primary if its agent fails) is unavailable: \(fencerObstacle)
                """,
                remedy: """
                    Make the PostgreSQL processes visible to this user (check the hidepid mount option of /proc), \
                    or set "fencer.mode" to "automatic".
                    """
            )
        }
        let isFenced = fencer != .off && fencerObstacle == nil
        let summary = LeaseGuards.summary(
            fencer: isFenced ? nil : fencerObstacle ?? "fencer.mode is off", watchdog: problem?.finding)
        guard let problem else { return .ok(name, summary) }
        if watchdog == .required {
            return PreflightFinding(
                name, .failure,
                """
                this member cannot become leader, because "watchdog.mode" is "required" and the watchdog is \
                unavailable: \(problem.finding)
                """,
                remedy: "\(problem.remedy)\nAlternatively, set \"watchdog.mode\" to \"automatic\".")
        }
        if isFenced { return .ok(name, "\(summary) (watchdog not in use: \(problem.finding))") }
        return PreflightFinding(
            name, .warning, "\(summary). If the agent hangs, nothing stops the primary, and split-brain is possible",
            remedy: fencerObstacle == nil ? "Set \"fencer.mode\" to \"automatic\"." : nil)
    }
}

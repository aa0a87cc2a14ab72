// Checks that only a replica that has a commit can confirm it.

enum ConfirmationCheck {
    static func run(_ world: SimulationWorld) {
        let servers = world.postgresServers
        if let server = servers.serverWithSingleSiteCommit {
            world.recordViolation(
                .commitsSurviveSiteLoss, "\(servers[server].name) has acknowledged a commit that no other site has")
        }
        if let replica = servers.divergedSynchronousStandby {
            world.recordViolation(
                .noLostCommits, "\(servers[replica].name) has diverged, and can confirm commits that it does not have")
        }
    }
}

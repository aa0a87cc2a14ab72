# Assigns each Swift test to `make test` or to `make test-extended`. The patterns are regular expressions without spaces, and match
# MODULE.SUITE/TEST. A row is the quoted options of one process. It fails if one of its filters matches no test.

# A cluster test is extended unless it is listed here. These are the main job on each DCS, and the regression tests for split-brain and
# lost data. The three groups take about the same time.
SCENARIOS_1 = BesideRealPatroni/.each.takes.over InKubernetes/.a.cluster.is.born WhenTheAPIServerFails/.without.failsafe.mode \
    ScalingDown/.the CheckedPromotion/.a.promotion StanzaOwner/.each.segment
SCENARIOS_2 = LifeOfACluster/ CommandsAsRoot/ WhereTheClusterLives/ CopiesFromBackups/ \
    WhenThingsBreak/.when.the.primary.s.node.dies WhenThingsBreak/.reinit.does.not.throw.away \
    WhenThingsBreak/.a.primary.that.cannot.reach WhenThingsBreak/.a.member.that.is.stopped \
    WhenTheAgentIsAway/.two.servers.never WhenTheAgentIsAway/.with.sealed_failover WhenServersHang/.a.primary.whose.PostgreSQL
SCENARIOS_3 = SynchronousCluster/ SwitchoverToStalledReplica/ RestoreUnderWrites/ \
    QuorumCluster/.the.death.of.a.primary QuorumCluster/.the.standbys.don.t.wait QuorumCluster/.strict \
    AcrossSites/.commits.wait AfterRestoresAndClones/.the.primary.survives WhenTheStoreIsGone/.a.primary.stops

# Any other test is in `make test` unless it is listed here.
EXTENDED_DCS = DCSTests.StoreModelTests/ DCSTests.StoreContractOutageTests/ DCSTests.Etcd3ClusterTests/ DCSTests.ZooKeeperTests/
EXTENDED_POSTGRES = PostgresTests.ModelAndRealityTests/ PostgresTests.IsolatedRecoveryTests/ PostgresTests.LostChangesTests/ \
    PostgresTests.LostPropertyTests/
EXTENDED_CORE = ExhaustiveElectionTests/

filters = $(addprefix --filter ,$(1))
skips = $(addprefix --skip ,$(1))

# The tests of patronictl do not share a process with the simulator's, which keep all threads busy and can make the embedded store
# time out. The contract tests of the leader lock and the tests of a former primary mostly wait for timeouts.
DCS_ROW = ^PatroniDCSTests ^TidyTests
POSTGRES_ROW = ^PatroniPostgresTests ^PatroniControlTests
REJOIN_ROW = $(addprefix ^PatroniPostgresTests.,FormerPrimaryTests/ RewindTests/ PartialRewindTests/ ReplicaLinkReplayTests/ \
    ReturningMemberTests/)
SIMULATION_ROW = ^SimulationTests ^PatroniAgentTests ^PatroniProvisioningTests
REGULAR_ROWS = '$(call filters,$(SCENARIOS_1))' '$(call filters,$(SCENARIOS_2))' '$(call filters,$(SCENARIOS_3))' \
    '--filter StoreContractLeaderTests' \
    '$(call filters,$(DCS_ROW)) $(call skips,StoreContractLeaderTests $(EXTENDED_DCS))' \
    '$(call filters,$(POSTGRES_ROW)) $(call skips,$(REJOIN_ROW) $(EXTENDED_POSTGRES))' \
    '$(call filters,$(REJOIN_ROW))' \
    '$(call filters,$(SIMULATION_ROW)) $(SKIPPED)' \
    '$(call skips,^IntegrationTests $(DCS_ROW) $(POSTGRES_ROW) $(SIMULATION_ROW) $(EXTENDED_CORE))'

# The argument is appended to each row.
CLUSTERS_1 = IntegrationTests/(BadInput|BadObjects|BesideRealPatroni|InKubernetes|InThePod|WhenTheAPIServerFails)
CLUSTERS_2 = IntegrationTests/(AcrossSites|BackupsAcross|ChangingOver|MissedUpstream|QuorumCluster|RebuildFrom|RollingRestart|WhenThings)
CLUSTERS_3 = IntegrationTests/(FlightRecords|Headlines|MajorUpgrade|ProblemsOfARealCluster|SameComplaints|WhenTheStoreIsGone)
CLUSTER_ROWS = '--filter $(CLUSTERS_1) $(1)' '--filter $(CLUSTERS_2) $(1)' '--filter $(CLUSTERS_3) $(1)' \
    '--filter ^IntegrationTests $(call skips,$(CLUSTERS_1) $(CLUSTERS_2) $(CLUSTERS_3)) $(1)'
EXTENDED_ROWS = $(call CLUSTER_ROWS,$(call skips,$(SCENARIOS_1) $(SCENARIOS_2) $(SCENARIOS_3))) \
    '$(call filters,$(EXTENDED_DCS))' '$(call filters,$(EXTENDED_POSTGRES))' '$(call filters,$(EXTENDED_CORE))'

// A member that finds no cluster where its configuration leads: does its cluster live elsewhere?

import Testing

@testable import PatroniClusterModel
@testable import PatroniHA
@testable import PatroniSupport

@Suite("The cluster's home") struct ClusterHomeTests {
    private static let data = DataDirectoryState.initialized(.make(.inProduction))
    private static let silence = DCSError(.unreachable, "no answer")

    private static func place(
        _ kind: AlternateDCSLocation.Kind = .withoutCitusGroup, _ cluster: Cluster = .healthy
    ) -> AlternateDCSLocation { AlternateDCSLocation(kind, "etcd3 below /service/demo/", .cluster(cluster)) }

    private static let silent = AlternateDCSLocation(
        .otherDCSSection("etcd3", inUse: "consul"), "etcd3 at h", .unreachable(silence))

    private static func cluster(_ change: (inout Cluster) -> Void) -> Cluster {
        var cluster = Cluster.healthy
        change(&cluster)
        return cluster
    }

    private static func find(
        _ places: [AlternateDCSLocation], _ directory: DataDirectoryState = data
    ) -> ClusterDCSLocation { ClusterDCSLocation.locateCluster(owning: directory, among: places, me: "alpha") }

    @Test func `only an empty cluster raises the question`() {
        #expect(ClusterDCSLocation.needsSearchOfAlternateLocations(Cluster()))
        #expect(!ClusterDCSLocation.needsSearchOfAlternateLocations(.healthy))
        #expect(!ClusterDCSLocation.needsSearchOfAlternateLocations(Self.cluster { $0.leader = nil }))
        #expect(!ClusterDCSLocation.needsSearchOfAlternateLocations(Self.cluster { $0.initialize = .absent }))
    }

    @Test func `data belong where their system identifier is`() {
        let foreign = Self.place(.withoutCitusGroup, Self.cluster { $0.initialize = .done(.foreign) })
        #expect(Self.find([]) == .atConfiguredLocation)
        #expect(Self.find([Self.place(.withoutCitusGroup, Cluster()), foreign]) == .atConfiguredLocation)
        #expect(Self.find([foreign, Self.place()]) == .atAlternateLocation(Self.place()))
        // Nobody leads there now: the others of its members may come back later than this one.
        let left = Self.place(
            .citusGroup(0),
            Self.cluster {
                $0.leader = nil
                $0.members = []
            })
        #expect(Self.find([left]) == .atAlternateLocation(left))
    }

    @Test func `without data a cluster of the same name is enough`() {
        let making = Self.place(.withoutCitusGroup, Self.cluster { $0.initialize = .inProgress })
        #expect(Self.find([Self.place(.withoutCitusGroup, Cluster())], .empty) == .atConfiguredLocation)
        #expect(Self.find([making], .empty) == .atAlternateLocation(making))
        #expect(Self.find([making]) == .atConfiguredLocation)
        #expect(Self.find([Self.place()], .systemIdentifierUnreadable("x")) == .atConfiguredLocation)
        #expect(Self.find([Self.place()], .inaccessible("x")) == .atConfiguredLocation)
    }

    @Test func `no answer is no permission, and a cluster that is found counts for more`() {
        #expect(Self.find([Self.silent]) == .alternateLocationUnreachable(Self.silent, Self.silence))
        #expect(Self.find([Self.silent], .empty) == .alternateLocationUnreachable(Self.silent, Self.silence))
        #expect(Self.find([Self.silent, Self.place()]) == .atAlternateLocation(Self.place()))
        #expect(Self.find([Self.place(), Self.silent]) == .atAlternateLocation(Self.place()))
    }

    @Test func `in maintenance mode a cluster moves when its other members have left the old place`() {
        func place(_ members: [Member], isPaused: JSON) -> AlternateDCSLocation {
            Self.place(
                .withoutCitusGroup,
                Self.cluster {
                    $0.members = members
                    $0.configuration = StoredConfiguration(values: ["pause": isPaused], version: KeyVersion(8))
                })
        }
        let left = place([.primary("alpha")], isPaused: true)
        #expect(Self.find([left]) == .moved(from: left))
        let alive = place([.primary("alpha")], isPaused: false)
        #expect(Self.find([alive]) == .atAlternateLocation(alive))
        let shared = place([.primary("alpha"), .replica("beta")], isPaused: true)
        #expect(Self.find([shared]) == .atAlternateLocation(shared))
    }

    @Test func `both places are named, and what to do`() throws {
        func text(_ home: ClusterDCSLocation, _ directory: DataDirectoryState = Self.data) -> String {
            home.operatorMessage(directory, configuredLocation: "etcd3 below /service/demo/0/") ?? "nothing"
        }
        let refusal = text(.atAlternateLocation(Self.place()))
        for part in [
            "etcd3 below /service/demo/,", "etcd3 below /service/demo/0/", "7000000000000000001", "remove citus.group",
            "split-brain", "patronictl pause",
        ] { #expect(refusal.contains(part), "\(part): \(refusal)") }
        let other = text(.atAlternateLocation(Self.place(.otherDCSSection("etcd3", inUse: "consul"))), .empty)
        #expect(other.contains("remove the \"consul\" section from the configuration so that etcd3 is used"))
        #expect(text(.alternateLocationUnreachable(Self.silent, Self.silence)).contains("no answer"))
        #expect(text(.moved(from: Self.place())).contains("moving the cluster from etcd3 below /service/demo/ to"))
        #expect(text(.atConfiguredLocation) == "nothing")
    }

    @Test func `where all data are gone an operator learns how a new cluster begins`() {
        func told(_ change: (inout Cluster) -> Void) -> Bool {
            ClusterDCSLocation.messageIfAllMembersLostData(Self.cluster(change), clusterName: "demo", me: "alpha")?
                .contains(
                    "patronictl remove demo")
                ?? false
        }
        #expect(
            told {
                $0.leader = nil
                $0.members = []
            })
        #expect(
            told {
                $0.leader = nil
                $0.change("beta") { $0.role = .uninitialized }
                $0.change("gamma") { $0.role = .uninitialized }
            })
        #expect(!told { $0.leader = nil })
        #expect(!told { $0.members = [] })
        #expect(
            !told {
                $0.leader = nil
                $0.members = []
                $0.initialize = .inProgress
            })
    }
}

// The parts of the store in Kubernetes that decide, without a server.
// Facts: DCS-145, DCS-146, DCS-147, DCS-148, DCS-154, DCS-155, DCS-156, DCS-160, DCS-162, DCS-166, DCS-171, DCS-194,
// CFG-165, CFG-168, CFG-169, CFG-170, CFG-171, CFG-172.

import PatroniClusterModel
import PatroniHA
import PatroniHTTP
import PatroniSupport
import Testing

@testable import PatroniConfiguration
@testable import PatroniDCS

@Suite struct KubernetesPartsTests {
    private func at(_ seconds: Double) -> Moment { Moment(nanoseconds: Int64(seconds * 1e9)) }

    private func object(
        _ name: String, _ version: Int64, _ annotations: [String: String] = [:], labels: [String: String] = [:]
    ) -> KubernetesObject {
        let texts = { (table: [String: String]) in JSON.object(JSONObject(table.map { ($0.key, .string($0.value)) })) }
        let json: JSON = [
            "metadata": [
                "name": .string(name), "resourceVersion": .string(String(version)), "labels": texts(labels),
                "annotations": texts(annotations),
            ]
        ]
        return KubernetesObject(json) ?? KubernetesObject.none
    }

    // MARK: the lock

    @Test func aRecordLivesForItsTTLFromWhenItWasFirstSeen() {
        var observed = ObservedLeader()
        let record = ["leader": "a", "ttl": "20", "renewTime": "1"]
        observed.observe(record, at: at(100))
        #expect(observed.holder(at: at(120), ttl: .seconds(30)) == "a")
        // Seeing it again is not seeing something new.
        observed.observe(record, at: at(119))
        #expect(observed.holder(at: at(120.1), ttl: .seconds(30)) == nil)
        observed.observe(record.merging(["renewTime": "2"]) { $1 }, at: at(121))
        #expect(observed.holder(at: at(141), ttl: .seconds(30)) == "a")
        #expect(observed.holder(at: at(141.1), ttl: .seconds(30)) == nil)
    }

    @Test(arguments: ["", "0", "-5", "soon", "99999999999"]) func aSenselessTTLIsReplacedByOurOwn(ttl: String) {
        var observed = ObservedLeader()
        observed.observe(["leader": "a", "ttl": ttl], at: at(0))
        #expect(observed.holder(at: at(30), ttl: .seconds(30)) == "a")
        #expect(observed.holder(at: at(31), ttl: .seconds(30)) == nil)
    }

    @Test func aRecordWithoutLeaderIsNobodys() {
        var observed = ObservedLeader()
        observed.observe(["ttl": "20", "transitions": "3"], at: at(0))
        #expect(observed.holder(at: at(1), ttl: .seconds(30)) == nil)
        observed.observe(["leader": "", "ttl": "20"], at: at(0))
        #expect(observed.holder(at: at(1), ttl: .seconds(30)) == nil)
    }

    private func claim(_ name: String, over last: [String: String]?) -> [String: String?] {
        let time = WallTime(microseconds: 1_795_224_791_123_456)
        let written = LeaderRecord.lockAnnotations(
            holder: name, replacing: last.map { LeaderRecord($0) }, ttl: .seconds(20), at: time)
        return Dictionary(uniqueKeysWithValues: written.map { ($0.name, $0.value) })
    }

    @Test func transitionsCountChangesOfHands() {
        #expect(claim("a", over: nil)["transitions"] == "0")
        #expect(claim("a", over: [:])["transitions"] == "0")
        let own = claim("a", over: ["leader": "a", "transitions": "4", "acquireTime": "then"])
        #expect(own["transitions"] == "4")
        #expect(own["acquireTime"] == "then")
        let other = claim("b", over: ["leader": "a", "transitions": "4", "acquireTime": "then"])
        #expect(other["transitions"] == "5")
        #expect(other["acquireTime"] == other["renewTime"])
        #expect(other["ttl"] == "20")
        // Released, and taken again.
        #expect(claim("a", over: ["transitions": "4", "acquireTime": "then"])["transitions"] == "5")
        #expect(claim("a", over: ["leader": "b", "transitions": "many"])["transitions"] == "1")
        for largest in ["\(Int32.max)", "\(Int64.max)"] {
            #expect(claim("a", over: ["leader": "b", "transitions": largest])["transitions"] == "1")
        }
    }

    @Test func `rights for an older lock are needed only beside a Lease`() {
        var settings = KubernetesSettings(labels: [])
        settings.legacyLockObject = .endpoints
        func needsEndpoints() -> Bool {
            KubernetesPermission.needed(settings, cluster: ClusterID(namespace: "", scope: "demo"), namespace: "n")
                .contains { $0.resource == "endpoints" }
        }
        #expect(!needsEndpoints())
        settings.leaderLockObjectType = .lease
        #expect(needsEndpoints())
    }

    @Test func aLeaseSaysTheSameAsAnnotations() {
        let time = WallTime(microseconds: 1_795_224_791_000_000)
        let written = LeaderRecord.lockAnnotations(holder: "a", replacing: nil, ttl: .seconds(20), at: time)
        let (spec, rest) = LeaseSpec.split(written + [KubernetesMetadataEntry("optime", "5")])
        #expect(rest == [KubernetesMetadataEntry("optime", "5")])
        #expect(spec["holderIdentity"] == "a")
        #expect(spec["leaseDurationSeconds"] == 20)
        #expect(spec["renewTime"]?.string?.hasSuffix(".000000Z") == true)
        let read = LeaseSpec(.object(spec)).annotations
        #expect(read["leader"] == "a")
        #expect(read["transitions"] == "0")
        #expect(LeaseSpec.split([KubernetesMetadataEntry("leader", nil)]).spec["holderIdentity"] == .null)
    }

    // MARK: the copy

    @Test func theNewerVersionWinsWhateverComesFirst() {
        var cache = KubernetesCache()
        let sets = [5, 4, 5, 10].map { cache.updateIfNewer(object("x", $0, ["v": "\($0)"])) }
        #expect(sets == [true, false, false, true])
        #expect(cache["x"]?.annotations["v"] == "10")
        let removals = [9, 11].map { cache.remove("x", at: KeyVersion($0)) }
        #expect(removals == [false, true])
        // A late answer does not bring it back, a new object of the name does.
        let later = [10, 12].map { cache.updateIfNewer(object("x", $0)) }
        #expect(later == [false, true])
    }

    @Test func aListShowsWhatIsGoneButNotWhatCameSince() throws {
        var cache = KubernetesCache()
        cache.updateIfNewer(object("old", 3))
        let asked = cache.changeCount
        cache.updateIfNewer(object("own", 9))
        let list = try #require(KubernetesList(["metadata": ["resourceVersion": "7"], "items": []]))
        let showsNews = cache.replace(with: list, changeCountAtRequest: asked)
        #expect(showsNews)
        #expect(cache["old"] == nil)
        #expect(cache["own"]?.version == KeyVersion(9))
        #expect(cache.watchResumeVersion == KeyVersion(7))
        let showsNoMore = !cache.replace(with: list, changeCountAtRequest: asked)
        #expect(showsNoMore)
        // A store made anew counts from the beginning: the list is right.
        cache.replace(with: list, changeCountAtRequest: cache.changeCount)
        #expect(cache["own"] == nil)
    }

    // MARK: labels

    private func labels(_ member: JSONObject, isLeader: Bool) -> [String: String] {
        var settings = KubernetesSettings(labels: [])
        settings.standbyLeaderLabelValue = "standby"
        settings.temporaryRoleLabel = "tmp"
        settings.bootstrapLabels = [KubernetesLabel("making", "yes")]
        return PodLabels(settings: settings).desired(for: member, isLeader: isLeader)
            .reduce(into: [:]) { $0[$1.name] = $1.value }
    }

    @Test func aPodIsLabelledByTheLockAndThenByWhatItsServerDoes() {
        #expect(
            labels(["state": "running", "role": "replica"], isLeader: true) == ["role": "primary", "tmp": "primary"])
        #expect(
            labels(["state": "running", "role": "standby_leader"], isLeader: true)
                == ["role": "standby", "tmp": "primary"])
        #expect(
            labels(["state": "running", "role": "replica"], isLeader: false) == ["role": "replica", "tmp": "replica"])
        #expect(labels(["state": "running", "role": "primary"], isLeader: false) == [:])
        #expect(labels(["state": "stopped", "role": "replica"], isLeader: false) == [:])
        #expect(
            labels(["state": "running", "role": "demoted"], isLeader: false) == ["role": "demoted", "tmp": "demoted"])
        #expect(labels(["state": "creating replica", "role": "uninitialized"], isLeader: false) == ["making": "yes"])
        #expect(
            labels(["state": "initializing new cluster", "role": "uninitialized"], isLeader: false)["making"] == "yes")
    }

    @Test func unknownRolesAreCopiedAndAbsentLabelsAreRemoved() {
        #expect(labels(["state": "running", "role": "other"], isLeader: false) == ["role": "other", "tmp": "other"])
        #expect(labels(["state": "running"], isLeader: false) == [:])
        #expect(labels([:], isLeader: true) == ["role": "primary", "tmp": "primary"])
        #expect(
            MemberState.allCases.filter { labels(["state": .string($0.rawValue)], isLeader: true)["making"] != nil }
                == [.initializing, .runningCustomBootstrap, .creatingReplica, .startingAfterCustomBootstrap])
        var settings = KubernetesSettings(labels: [])
        settings.followerLabelValue = "follower"
        settings.bootstrapLabels = [KubernetesLabel("making", "yes")]
        let rules = PodLabels(settings: settings)
        #expect(rules.desired(for: ["role": "replica"], isLeader: false).json == ["role": nil, "making": nil])
        #expect(
            rules.desired(for: ["role": "replica", "state": "running"], isLeader: false).first?.value == "follower")
    }

    @Test func onlyTheLeadersLabelIsTakenOffAnothersPod() {
        var settings = KubernetesSettings(labels: [])
        settings.temporaryRoleLabel = "tmp"
        let labels = PodLabels(settings: settings)
        #expect(labels.staleLeaderLabels(in: ["role": "primary", "tmp": "primary"]).map(\.name) == ["role", "tmp"])
        #expect(labels.staleLeaderLabels(in: ["role": "replica", "tmp": "replica"]).isEmpty)
        #expect(labels.staleLeaderLabels(in: ["app": "primary"]).isEmpty)
    }

    // MARK: names, subsets, servers

    @Test func namesAndSelectorsAreThoseOfPatroni() {
        var settings = KubernetesSettings(labels: [KubernetesLabel("application", "patroni")])
        var names = KubernetesNames(ClusterID(namespace: "", scope: "demo"), settings: settings)
        #expect(names.lockName == "demo-leader")
        #expect(
            [names.configurationObjectName, names.failoverObjectName, names.syncObjectName] == [
                "demo-config", "demo-failover", "demo-sync",
            ])
        #expect(names.clusterLabelSelector == "application=patroni,cluster-name=demo")
        #expect(names.lockResource == .configmaps)
        settings.usesEndpoints = true
        names = KubernetesNames(ClusterID(namespace: "", scope: "demo", citusGroup: 2), settings: settings)
        #expect(names.lockName == "demo-2")
        #expect(names.syncObjectName == "demo-2-sync")
        // The group is on the objects, and not in the question.
        #expect(names.clusterLabelSelector == "application=patroni,cluster-name=demo")
        #expect(names.labels.last == KubernetesLabel("citus-group", "2"))
        #expect(!names.belongsToCitusGroup(object("p", 1, labels: ["citus-group": "0"])))
        #expect(names.belongsToCitusGroup(object("p", 1, labels: ["citus-group": "2"])))
    }

    @Test func subsetsAreRewrittenOnlyWhenTheyAreWrong() {
        let subsets = EndpointSubsets(
            namespace: "n", podName: "a", ip: "10.0.0.1", ports: [.init()], pod: object("a", 7))
        let written = subsets.replacementIfOutdated(nil)
        #expect(written?.array?.first?["addresses"]?.array?.first?["targetRef"]?["resourceVersion"] == "7")
        let stored: JSON = [["addresses": [["ip": "10.0.0.1"]], "ports": [["port": 5432, "protocol": "TCP"]]]]
        #expect(subsets.replacementIfOutdated(stored) == nil)
        var other = subsets
        other.ip = "10.0.0.2"
        #expect(other.replacementIfOutdated(stored) != nil)
        other = subsets
        other.ports = [.init(port: 5433)]
        #expect(other.replacementIfOutdated(stored) != nil)
        other.ports = [.init(name: "x", port: 5432), .init(name: "y", port: 5433)]
        #expect(other.replacementIfOutdated(stored) != nil)
    }

    @Test func subsetsAreComparedOnlyByWhatAffectsRouting() {
        let subsets = EndpointSubsets(
            namespace: "n", podName: "a", ip: "10.0.0.1", ports: [.init(name: "x"), .init(name: "y", port: 1)],
            pod: object("a", 7))
        let address: JSON = ["ip": "10.0.0.1", "nodeName": "old", "targetRef": ["name": "a", "resourceVersion": "3"]]
        let y: JSON = ["name": "y", "port": 1, "protocol": "TCP"]
        let stored: JSONObject = ["addresses": [address], "ports": [y, ["name": "x", "port": 5432]]]
        #expect(subsets.replacementIfOutdated([.object(stored)]) == nil)
        #expect(subsets.replacementIfOutdated([.object(stored), .object(stored)]) != nil)
        let faults: [JSONObject] = [
            ["notReadyAddresses": [["ip": "10.0.0.2"]]], ["addresses": [address, address]],
            ["ports": [y, ["port": 5432]]], ["ports": [y, ["name": "x", "port": 5432, "protocol": "UDP"]]],
        ]
        let reference: JSON = ["kind": "Pod", "uid": .null, "namespace": "n", "name": "a", "resourceVersion": "7"]
        let expected: JSON = [
            [
                "addresses": [["ip": "10.0.0.1", "targetRef": reference]],
                "ports": [["port": 5432, "name": "x"], ["port": 1, "name": "y"]],
            ]
        ]
        for fault in faults {
            // The stored reference might be to an earlier pod with the same name and address.
            #expect(subsets.replacementIfOutdated([.object(stored.patched(with: fault))]) == expected)
        }
    }

    @Test func anAPIServerIsKeptWhileItIsListedAndLeftWhenItIsNot() {
        let service = KubernetesServer(url: "https://10.96.0.1:443")
        var servers = KubernetesServers(serviceAddress: service, bypasses: true)
        #expect(servers.isRefreshDue(at: at(0), after: .seconds(9)))
        let both = [KubernetesServers.Address(ip: "1.1.1.1", port: 6443), .init(ip: "2.2.2.2", port: 6443)]
        servers.update(both, certificateName: "kubernetes.default.svc", startingAt: 3, at: at(0))
        #expect(servers.current.addressOverride == "2.2.2.2")
        #expect(servers.current.url == "https://kubernetes.default.svc:6443")
        #expect(servers.serversInRetryOrder.map(\.displayAddress) == ["2.2.2.2", "1.1.1.1", service.url])
        #expect(!servers.isRefreshDue(at: at(8), after: .seconds(9)))
        servers.update(both.reversed(), certificateName: "kubernetes.default.svc", startingAt: 4, at: at(10))
        #expect(servers.current.addressOverride == "2.2.2.2")
        servers.update([both[0]], certificateName: "kubernetes.default.svc", startingAt: 3, at: at(20))
        #expect(servers.current.addressOverride == "1.1.1.1")
        // An empty list is no news; a refusal is, once, and is asked about again later.
        servers.update([], certificateName: "x", startingAt: 0, at: at(30))
        #expect(servers.current.addressOverride == "1.1.1.1")
        let isNews = [40, 50].map { servers.suspendBypass(at: at($0)) }
        #expect(isNews == [true, false])
        #expect(servers.current == service)
        #expect(!servers.isRefreshDue(at: at(600), after: .seconds(1)))
        #expect(servers.isRefreshDue(at: at(651), after: .seconds(1)))
    }

    @Test func addressesComeFromSlicesAndEndpointsAlike() {
        let endpoints: JSON = [
            "subsets": [
                ["addresses": [["ip": "1.1.1.1"]], "ports": [["name": "https", "port": 6443, "protocol": "TCP"]]],
                ["addresses": [["ip": "9.9.9.9"]], "ports": [["name": "metrics", "port": 1]]],
            ]
        ]
        #expect(KubernetesServers.addresses(in: endpoints) == [.init(ip: "1.1.1.1", port: 6443)])
        let slice: JSON = [
            "endpoints": [
                ["addresses": ["1.1.1.1"], "conditions": ["ready": true]],
                ["addresses": ["2.2.2.2"], "conditions": ["ready": false]],
            ], "ports": [["name": "https", "port": 6443, "protocol": "TCP"]],
        ]
        #expect(KubernetesServers.addresses(in: slice) == [.init(ip: "1.1.1.1", port: 6443)])
        #expect(KubernetesServers.addresses(in: ["kind": "Status"]).isEmpty)
    }

    // MARK: the change of labels

    @Test func servicesAreTurnedOnlyWhenNoClientCanFallThrough() {
        let migration = LabelMigration(KubernetesSettings(labels: []), temporaryLabel: "tmp")
        let services = [
            ServiceWithSelector(name: "demo", selector: ["cluster-name": "demo", "role": "master"]),
            ServiceWithSelector(name: "demo-repl", selector: ["cluster-name": "demo", "role": "replica"]),
            ServiceWithSelector(name: "demo-config", selector: [:]),
        ]
        let turns = migration.selectorChanges(.switchToTemporaryLabel, services)
        #expect(turns.map(\.service) == ["demo", "demo-repl"])
        #expect(turns.map(\.addedLabelValue) == ["primary", "replica"])
        let before = [("a", ["role": "master"]), ("b", ["role": "replica", "tmp": "replica"])]
        #expect(migration.reasonsStepIsUnsafe(.switchToTemporaryLabel, pods: before).count == 2)
        let ready = [("a", ["role": "master", "tmp": "primary"]), ("b", ["role": "replica", "tmp": "replica"])]
        #expect(migration.reasonsStepIsUnsafe(.switchToTemporaryLabel, pods: ready).isEmpty)
        // The values have not changed yet: too early to turn back.
        #expect(!migration.reasonsStepIsUnsafe(.switchToRoleLabel, pods: ready).isEmpty)
        let done = [("a", ["role": "primary", "tmp": "primary"]), ("b", ["role": "replica", "tmp": "replica"])]
        #expect(migration.reasonsStepIsUnsafe(.switchToRoleLabel, pods: done).isEmpty)
        let turned = services.map { service in
            var service = service
            if let value = service.selector.removeValue(forKey: "role") {
                service.selector["tmp"] = value == "master" ? "primary" : value
            }
            return service
        }
        let back = migration.selectorChanges(.switchToRoleLabel, turned)
        #expect(back.map(\.addedLabelValue) == ["primary", "replica"])
        #expect(back.allSatisfy { $0.addedLabel == "role" && $0.removedLabel == "tmp" })
        #expect(migration.selectorChanges(.switchToTemporaryLabel, turned).isEmpty)
    }

    // MARK: answers

    @Test func anAnswerIsRetriedWhenItIsWorthIt() {
        let server = KubernetesServer(url: "https://x")
        func verdict(_ status: Int, _ headers: [(name: String, value: String)] = [], body: String = "{}") -> String {
            let answer = HTTPClientResponse(status: status, headers: headers, body: Array(body.utf8))
            do throws(RequestFailure) {
                let answer = try KubernetesResponse(answer, from: server, retriable: [500, 503, 504])
                return answer.isSuccess ? "answer" : "refused"
            } catch {
                return switch error {
                case .permanentlyRejected: "never"
                case .notApplied(_, let wait): "again false \(wait?.wholeSeconds ?? -1)"
                case .outcomeUnknown(_, let wait): "again true \(wait?.wholeSeconds ?? -1)"
                }
            }
        }
        #expect(verdict(200) == "answer")
        #expect(verdict(201) == "answer")
        #expect(verdict(200, body: "<html>") == "again true -1")
        #expect(verdict(409) == "refused")
        #expect(verdict(403) == "refused")
        #expect(verdict(500) == "again true -1")
        #expect(verdict(504) == "again true -1")
        #expect(verdict(429, [("Retry-After", "1")]) == "again false 1")
        #expect(verdict(422) == "refused")
        #expect(verdict(409, [("retry-after", "2")]) == "again true 2")
    }
}

extension KubernetesObject {
    /// What no test should meet.
    fileprivate static var none: KubernetesObject {
        guard let object = KubernetesObject(["metadata": ["name": "none", "resourceVersion": "0"]]) else {
            preconditionFailure("an object that is one")
        }
        return object
    }
}

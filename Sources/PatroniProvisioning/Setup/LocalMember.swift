// A client for this node's agent, and for the cluster state in the DCS.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniDCS
import PatroniHTTP
import PatroniMembers
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import SystemPackage

struct LocalMember: Sendable {
    let settings: JSONObject
    private let configuration: PatronictlConfiguration
    private let client: MemberClient
    private let time: any TimeSource

    /// Loads the current configuration files.
    init(_ host: Host) throws(NodeError) {
        let loader = ConfigurationLoader(path: host.layout.configurationDirectory.string, environment: [:])
        try self.init(try NodeError.catching { try loader.load().values }, time: host.time)
    }

    init(_ settings: JSONObject, time: any TimeSource) throws(NodeError) {
        let configuration = try NodeError.catching { try PatronictlConfiguration(local: settings) }
        client = try NodeError.catching { try MemberClient(configuration.apiClient, time: time) }
        (self.settings, self.configuration, self.time) = (settings, configuration, time)
    }

    func cluster() async throws(NodeError) -> Cluster {
        try await withDCS { dcs throws(DCSError) in try await dcs.readCluster(by: time.now + .seconds(10)) }
    }

    /// Changes the rotation record in the dynamic configuration. Throws if another client changes that configuration at
    /// the same time.
    func updateRotationRecord(_ change: (inout RotationRecord) -> Void) async throws(NodeError) {
        guard let stored = try await cluster().configuration else {
            throw NodeError("the cluster has no dynamic configuration")
        }
        var (values, record) = (stored.values, RotationRecord(dynamicConfiguration: stored.values))
        change(&record)
        values[RotationRecord.key] = record.json
        if values == stored.values { return }
        let outcome = try await withDCS {
            await $0.writeConfiguration(values, ifVersion: stored.version, by: time.now + .seconds(10))
        }
        switch outcome {
        case .written: return
        case .conflict: throw NodeError("could not change the dynamic configuration: it was changed concurrently")
        case .unknown(let error): throw NodeError("could not change the dynamic configuration: \(error)")
        }
    }

    /// The caller closes the client.
    func openDCS() throws(DCSError) -> any DCSClient {
        var quiet = Logger(label: "patroni.dcs")
        quiet.logLevel = .critical
        let dcsSettings = configuration.configurationForDCSClient(
            scope: configuration.scope ?? "", group: configuration.citus?.group)
        return try DCSFactory.make(configuration: dcsSettings, isControlClient: true, time: time, logger: quiet)
    }

    private func withDCS<Value: Sendable>(_ body: (any DCSClient) async throws(DCSError) -> Value)
        async throws(NodeError) -> Value
    {
        do throws(DCSError) {
            let dcs = try openDCS()
            let result = await Result.of { () async throws(DCSError) in try await body(dcs) }
            await dcs.close()
            return try result.get()
        } catch { throw NodeError("could not read the cluster state from the DCS: \(error)") }
    }

    /// Sends a request to the REST API of `member`, or of this node. Returns nil if there is no response.
    func response(toGET path: String, from member: Member? = nil) async -> HTTPClientResponse? {
        guard let member = member ?? configuration.localMember else { return nil }
        return try? await client.send(.get, to: member, path, by: time.now + .seconds(3))
    }

    /// Waits until this member either accepts writes or is streaming, and returns a description of that state. The
    /// timeout is extended while a base backup is running, because a base backup can take any length of time.
    func waitUntilWritableOrStreaming(report: (String) -> Void) async throws(NodeError) -> String {
        guard let own = configuration.localMember else {
            throw NodeError("the configuration file does not define a local member")
        }
        var (deadline, failures, isCopying) = (time.now + .seconds(120), Set<JSON>(), false)
        var problem = "the REST API is not responding"
        while time.now < deadline, failures.count < 4 {
            let status = await fetchRESTResource("patroni", of: own)
            if status?["replication_state"] == "streaming" { return "is streaming from the leader" }
            if status?["role"] == "primary", status?["cluster_unlocked"] != true,
                (try? await client.send(.get, to: own, "writes", by: time.now + .seconds(10)))?.isSuccess == true
            {
                let address = settings["postgresql"]?["connect_address"]?.string ?? ""
                return "is the primary and accepts writes at \(address)"
            }
            if let state = status?["state"]?.string, let why = await fetchRESTResource("why", of: own) {
                if let at = why["last_failure"]?["at"] { failures.insert(at) }
                problem = why["last_failure"]?["why"]?.string ?? why["trouble"]?.string ?? "PostgreSQL is \(state)"
                if [.creatingReplica, .starting].contains(MemberState(rawValue: state)) {
                    deadline = time.now + .seconds(120)
                }
                if MemberState(rawValue: state) == .creatingReplica, !isCopying {
                    isCopying = true
                    report("copying the database")
                }
            }
            await time.sleep(until: time.now + .milliseconds(300))
        }
        throw NodeError(
            """
            this member did not become a primary or a streaming replica: \(problem)
            HINT: Check "journalctl -u patroni", fix the error, and run this command again.
            """)
    }

    /// Requests a switchover and lets the cluster choose the candidate, as `patronictl switchover` does.
    func switchOver(from leader: Member) async throws(NodeError) {
        let response: HTTPClientResponse
        do throws(HTTPFailure) {
            response = try await client.send(
                .post, to: leader, "switchover", body: ["leader": .string(leader.name.text)],
                by: time.now + .seconds(600)
            )
        } catch { throw NodeError("could not switch over before leaving: the local agent is not responding: \(error)") }
        guard response.isSuccess else {
            throw NodeError(
                """
                could not switch over before leaving: \(response.text.prefix(300))
                HINT: Run "patronictl ready" to see why no replica can be promoted.
                """)
        }
    }

    /// Fetches a JSON resource from this node's REST API.
    func fetchRESTResource(_ path: String) async -> JSON? {
        guard let own = configuration.localMember else { return nil }
        return await fetchRESTResource(path, of: own)
    }

    func fetchRESTResource(_ path: String, of member: Member) async -> JSON? {
        await client.fetchJSON(path, from: member, by: time.now + .seconds(3))
    }
}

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
        var quiet = Logger(label: "patroni.dcs")
        quiet.logLevel = .critical
        let dcsSettings = configuration.configurationForDCSClient(
            scope: configuration.scope ?? "", group: configuration.citus?.group)
        do throws(DCSError) {
            let dcs = try DCSFactory.make(configuration: dcsSettings, isControlClient: true, time: time, logger: quiet)
            let read = await Result.of { () async throws(DCSError) in
                try await dcs.readCluster(by: time.now + .seconds(10))
            }
            await dcs.close()
            return try read.get()
        } catch { throw NodeError("the store can't be read: \(error)") }
    }

    /// Waits until this member either accepts writes or is streaming, and returns a description of that state. The
    /// timeout is extended while a base backup is running, because a base backup can take any length of time.
    func waitUntilWritableOrStreaming(report: (String) -> Void) async throws(NodeError) -> String {
        guard let own = configuration.localMember else { throw NodeError("the configuration names no member") }
        var (deadline, failures, isCopying) = (time.now + .seconds(120), Set<JSON>(), false)
        var problem = "its REST API does not answer"
        while time.now < deadline, failures.count < 4 {
            let status = await fetchRESTResource("patroni", of: own)
            if status?["replication_state"] == "streaming" { return "streams from the primary" }
            if status?["role"] == "primary", status?["cluster_unlocked"] != true,
                (try? await client.send(.get, to: own, "writes", by: time.now + .seconds(10)))?.isSuccess == true
            {
                return "is the primary, and takes writes at \(settings["postgresql"]?["connect_address"]?.string ?? "")"
            }
            if let state = status?["state"]?.string, let why = await fetchRESTResource("why", of: own) {
                if let at = why["last_failure"]?["at"] { failures.insert(at) }
                problem = why["last_failure"]?["why"]?.string ?? why["trouble"]?.string ?? "PostgreSQL is \(state)"
                if [.creatingReplica, .starting].contains(MemberState(rawValue: state)) {
                    deadline = time.now + .seconds(120)
                }
                if MemberState(rawValue: state) == .creatingReplica, !isCopying {
                    isCopying = true
                    report("copying the primary's data")
                }
            }
            await time.sleep(until: time.now + .milliseconds(300))
        }
        throw NodeError(
            "this member neither leads nor streams: \(problem). journalctl -u patroni tells more; mend that, and "
                + "repeat this command")
    }

    /// Requests a switchover and lets the cluster choose the candidate, as `patronictl switchover` does.
    func switchOver(from leader: Member) async throws(NodeError) {
        let response: HTTPClientResponse
        do throws(HTTPFailure) {
            response = try await client.send(
                .post, to: leader, "switchover", body: ["leader": .string(leader.name.text)],
                by: time.now + .seconds(120)
            )
        } catch { throw NodeError("this member leads, and its agent does not answer: \(error)") }
        guard response.isSuccess else {
            throw NodeError(
                "this member leads, and can't hand over: \(response.text.prefix(300)). patronictl ready tells what a "
                    + "successor lacks")
        }
    }

    /// Fetches a JSON resource from this node's REST API.
    func fetchRESTResource(_ path: String) async -> JSON? {
        guard let own = configuration.localMember else { return nil }
        return await fetchRESTResource(path, of: own)
    }

    private func fetchRESTResource(_ path: String, of member: Member) async -> JSON? {
        await client.fetchJSON(path, from: member, by: time.now + .seconds(3))
    }
}

// The requests that a member sends to the controllers. Each is one line on a TCP connection.

import PatroniClusterModel
import PatroniConfiguration
import PatroniDiagnostics
import PatroniHTTP
import PatroniPlatform
import PatroniSupport
import SystemPackage

enum PoolerRequest: String {
    /// The controller closes the connection when no transaction runs on the sender's server any more.
    case announceStop = "stops"
    /// The response is a ``PoolerStatus``. The script of earlier releases closes the connection instead.
    case status
}

/// Each text continues a sentence whose subject is PgBouncer.
struct PoolerStatus: Sendable, Equatable {
    /// Why PgBouncer serves no clients.
    var outage: String?
    var faults: [String] = []

    var json: JSON { ["outage": JSON(outage), "faults": .array(faults.map(JSON.string))] }
}

package struct PoolerClient: Sendable {
    /// The state of the poolers that a member monitors.
    package struct Health: Sendable {
        package var isServing: Bool
        package var problems: [ClusterProblem]
    }

    private let settings: PoolerSettings
    private let time: any TimeSource

    package init(_ settings: PoolerSettings, time: any TimeSource = SystemClock()) {
        (self.settings, self.time) = (settings, time)
    }

    /// Returns nil if the member has no PgBouncer to monitor.
    package static func health(
        of member: MemberName, in scope: String, configuredFile: FilePath?, isLeader: Bool, time: any TimeSource
    ) async -> Health? {
        do throws(ConfigurationError) {
            let settings = try await offPool { () throws(ConfigurationError) -> PoolerSettings? in
                guard let file = PoolerSettings.file(configured: configuredFile, scope: scope, name: member.text)
                else { return nil }
                return try PoolerSettings(contentsOf: file)
            }
            guard let settings else { return nil }
            return await PoolerClient(settings, time: time).health(seenBy: member, isLeader: isLeader)
        } catch {
            let problem = ClusterProblem(
                .pooler, on: member, message: "\(member) could not pause or check PgBouncer: \(error)".withFullStop,
                advice: "Correct the file.")
            return Health(isServing: false, problems: [problem])
        }
    }

    /// Returns when every reachable PgBouncer is paused and has finished its transactions. The result has the errors.
    package func announceStop() async -> [String] {
        let saved = await offPool(by: time.now + .seconds(1)) { [settings] in StateFiles(settings).readMembers() } ?? []
        let hosts = [settings.poolerHosts, settings.memberHosts].first { !$0.isEmpty } ?? saved
        return await forEachAddress(of: hosts) { address -> String? in
            do throws(SocketError) {
                let stream = try await send(.announceStop, to: address, lifetime: settings.drainTimeout + .seconds(1))
                defer { stream.close() }
                let end = await stream.waitForEnd()
                if end != .closedByPeer { throw end }
            } catch { return "could not pause PgBouncer on \(address): \(error)" }
            return nil
        }.compactMap(\.self)
    }

    /// Checks the PgBouncer on the member's node. The leader checks those on other hosts. Returns nil if there is nothing
    /// to check.
    package func health(seenBy member: MemberName, isLeader: Bool) async -> Health? {
        let isRemote = !settings.poolerHosts.isEmpty
        if isRemote, !isLeader { return nil }
        let hosts = isRemote ? settings.poolerHosts : [settings.listenHost ?? "127.0.0.1"]
        let results = await forEachAddress(of: hosts) { (address: $0, status: await status(of: $0)) }
        let known = results.compactMap { result in result.status.map { (isRemote ? result.address : member.text, $0) } }
        if known.isEmpty, !results.isEmpty { return nil }
        let isServing = known.contains { $1.outage == nil }
        let advice =
            settings.member == nil
            ? "Check the log of PgBouncer and its controller."
            : "Check \"journalctl -u patroni-pooler -u pgbouncer\". If PgBouncer hangs, run \"systemctl kill -s KILL pgbouncer\"."
        var problems = known.flatMap { place, status in
            ([status.outage].compactMap(\.self) + status.faults).enumerated().map { index, text in
                ClusterProblem(
                    .pooler, on: member,
                    about: status.outage != nil && !isRemote ? ClusterProblem.poolerDownSubject : "\(place)/\(index)",
                    message: "PgBouncer on \(place) \(text)".withFullStop, advice: advice)
            }
        }
        if isRemote, !isServing {
            problems.append(
                ClusterProblem(
                    .pooler, on: member, about: ClusterProblem.noPoolerSubject, message: "No PgBouncer is running.",
                    advice: advice))
        }
        return Health(isServing: isServing, problems: problems)
    }

    private func status(of address: String) async -> PoolerStatus? {
        do throws(SocketError) {
            let stream = try await send(.status, to: address, lifetime: .seconds(3))
            defer { stream.close() }
            guard let json = try? JSON.parse(try await stream.readLine()) else { return nil }
            return PoolerStatus(
                outage: json["outage"]?.string, faults: json["faults"]?.array?.compactMap(\.string) ?? [])
        } catch {
            if error == .closedByPeer { return nil }
            // The name of the socket ends in PgBouncer's port.
            let port = settings.consoleSocket.fileName.split(separator: ".").last.flatMap { Int($0) } ?? 6432
            return await SocketStream.probe(Endpoint(host: address, port: port), within: .milliseconds(500)) == nil
                ? PoolerStatus(faults: ["would not follow a new primary, because its controller is not responding"])
                : PoolerStatus(outage: "is not running, and its controller is not responding")
        }
    }

    /// A failed host must not delay a switchover for long.
    private func send(_ request: PoolerRequest, to address: String, lifetime: Duration) async throws(SocketError)
        -> SocketStream
    {
        let source = settings.listenHost.flatMap { IPAddress($0)?.description }
        let stream = try await SocketStream.connect(
            to: Endpoint(host: address, port: settings.port), from: source, within: .milliseconds(500),
            lifetime: lifetime)
        try await stream.write("\(request.rawValue)\n".utf8)
        return stream
    }

    private func forEachAddress<Value: Sendable>(
        of hosts: [String], _ body: @escaping @Sendable (String) async -> Value
    )
        async -> [Value]
    {
        let deadline = time.now + .seconds(1)
        let lookups = hosts.map { host in Task { await HostResolver.addresses(of: host, by: deadline, time: time) } }
        var (addresses, values) = ([String](), [Value]())
        for lookup in lookups { addresses += await lookup.value }
        for request in addresses.unique.sorted().map({ address in Task { await body(address) } }) {
            values.append(await request.value)
        }
        return values
    }
}

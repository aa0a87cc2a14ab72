// `GET /dashboard`: the page, and the events that keep it up to date.

import PatroniClusterModel
import PatroniDiagnostics
import PatroniHTTP
import PatroniPlatform
import PatroniPorts
import PatroniSupport

/// Produces the events once for all viewers, and only while there are viewers. dashboard.html documents the fields.
actor Dashboard {
    private let status: StatusHolder
    private let fresh: FreshStatus
    private let writes: WriteReports
    private let backend: any APIBackend
    private let time: any TimeSource

    private var viewers: [Int: AsyncStream<[UInt8]>.Continuation] = [:]
    private var lastViewer = 0
    /// The state that was last sent to all viewers.
    private var told = JSONObject()
    private var toldAt = Moment(nanoseconds: 0)
    private var samples = SampleRing()
    private var peers = PeerNews()
    private var missed = MissedMembers()
    /// The last cluster state read from the DCS, which might currently be unreachable.
    private var lastCluster: Cluster?
    /// The result of the write probe on this member, if it is the leader.
    private var ownWrites: WriteReport?
    private var isAsking = false
    private var sampling: Task<Void, Never>?
    private var watching: Task<Void, Never>?

    init(
        _ status: StatusHolder, _ fresh: FreshStatus, _ writes: WriteReports, _ backend: any APIBackend,
        time: any TimeSource
    ) {
        (self.status, self.fresh, self.writes, self.backend, self.time) = (status, fresh, writes, backend, time)
        Task { [weak self] in await self?.beginSampling() }
    }

    deinit {
        sampling?.cancel()
        watching?.cancel()
    }

    // MARK: Page

    /// The page's own policy restricts which script can run. Framing is forbidden to prevent clickjacking.
    static let page = ServerResponse(
        status: 200, contentType: "text/html; charset=utf-8",
        headers: [("Cache-Control", "no-store"), ("Content-Security-Policy", "frame-ancestors 'none'")],
        body: PackageResources.dashboard_html)

    // MARK: Viewers

    /// Returns a stream with the complete state followed by its changes.
    func events() async -> AsyncStream<[UInt8]> {
        if viewers.isEmpty {
            await catchUp()
            told = await look()
        }
        // A viewer that falls behind would permanently miss a change, so its connection is closed and the page
        // reconnects.
        let (stream, viewer) = AsyncStream.makeStream(of: [UInt8].self, bufferingPolicy: .bufferingOldest(8))
        lastViewer += 1
        let number = lastViewer
        viewers[number] = viewer
        viewer.onTermination = { _ in Task { [weak self] in await self?.leave(number) } }
        var everything = told
        everything["at"] = .string(time.wallTime.iso8601())
        everything["samples"] = .array(samples.all)
        viewer.yield(Self.event(everything))
        if watching == nil { watching = Task { [weak self] in await self?.watch() } }
        return stream
    }

    /// Discards the peer data from earlier viewers, which might be stale, and polls again. The wait is limited so that
    /// a hanging member does not delay the page for long. A blocked write is detected after four seconds.
    private func catchUp() async {
        (peers, ownWrites, lastCluster) = (PeerNews(), nil, nil)
        _ = await look()
        let end = time.now + .seconds(5)
        while isAsking, time.now < end { await time.sleep(until: time.now + .milliseconds(20)) }
    }

    private func leave(_ number: Int) { viewers[number] = nil }

    private func watch() async {
        while !viewers.isEmpty, !Task.isCancelled {
            await time.sleep(until: time.now + .seconds(1))
            let now = await look()
            var news = JSONObject(now.pairs.filter { told[$0.key] != $0.value }.map { ($0.key, $0.value) })
            told = now
            // Send an event even if nothing changed, because the page treats a lack of events as a dead agent.
            if news.isEmpty, time.now - toldAt < .milliseconds(1800) { continue }
            news["at"] = .string(time.wallTime.iso8601())
            tell(news)
        }
        watching = nil
    }

    private func tell(_ news: JSONObject) {
        toldAt = time.now
        let event = Self.event(news)
        for viewer in viewers.values {
            if case .dropped = viewer.yield(event) { viewer.finish() }
        }
    }

    private static func event(_ fields: JSONObject) -> [UInt8] {
        Array("data: \(JSON.object(fields).text())\n\n".utf8)
    }

    // MARK: State

    private func look() async -> JSONObject {
        let picture = await fresh.picture(since: time.now - .seconds(1), patience: .milliseconds(500)).snapshot
        let log = await backend.flightLog()
        let etcd = await EtcdReport.read(scope: picture.scope, by: picture.name, time: time)
        // If the DCS is unreachable, the first viewer starts from the last cluster state that the HA loop read.
        if let cluster = picture.cluster ?? (lastCluster == nil ? picture.lastCluster : nil) {
            lastCluster = cluster
            missed.look(at: cluster, time.wallTime)
        }
        askOthers(picture)
        return DashboardView(
            snapshot: picture, cluster: lastCluster, log: log, peers: peers, writes: ownWrites, gone: missed.gone,
            now: time.now, wallTime: time.wallTime, etcd: etcd
        ).fields
    }

    /// Polls the other members in the background, so that an unresponsive member does not delay the events.
    private func askOthers(_ picture: StatusSnapshot) {
        guard !isAsking, let cluster = lastCluster, peers.areOld(at: time.now) else { return }
        isAsking = true
        let withStories = peers.needsStories(on: cluster.history?.rows.last?.timeline, at: time.now)
        let (asking, known) = (DashboardPeers(backend: backend, time: time), peers.answers)
        let others = missed.everybody.filter { $0.name != picture.name }
        let leader = cluster.leaderName
        Task {
            if leader == picture.name { ownWrites = await writes.newest() } else { ownWrites = nil }
            peers.learn(
                await asking.ask(others, leader: leader, known: known, withStories: withStories), at: time.now,
                time.wallTime)
            isAsking = false
        }
    }

    // MARK: History of the last hour

    private func beginSampling() {
        sampling = Task { [weak self, time] in
            while !Task.isCancelled {
                await self?.takeSample()
                await time.sleep(until: time.now + SampleRing.interval)
            }
        }
    }

    private func takeSample() {
        let sample = samples.add(status.current, at: time.wallTime)
        if !viewers.isEmpty { tell(["at": .string(time.wallTime.iso8601()), "samples": .array([sample])]) }
    }
}

extension ServerResponse {
    static func events(_ stream: AsyncStream<[UInt8]>) -> Self {
        var response = Self(
            status: 200, contentType: "text/event-stream", headers: [("Cache-Control", "no-store")])
        response.stream = stream
        return response
    }
}

// `GET /dashboard`: the page, and the events that keep it up to date.

import PatroniClusterModel
import PatroniDiagnostics
import PatroniHTTP
import PatroniPlatform
import PatroniPorts
import PatroniSupport

/// Events are made once for all viewers, and only while there are any. dashboard.html explains the fields.
actor Dashboard {
    private let status: StatusHolder
    private let fresh: FreshStatus
    private let writes: WriteReports
    private let backend: any APIBackend
    private let time: any TimeSource

    private var viewers: [Int: AsyncStream<[UInt8]>.Continuation] = [:]
    private var lastViewer = 0
    /// What all viewers have been sent.
    private var told = JSONObject()
    private var toldAt = Moment(nanoseconds: 0)
    private var samples = SampleRing()
    private var peers = PeerNews()
    private var missed = MissedMembers()
    /// The last cluster read from the store, which may be silent now.
    private var lastCluster: Cluster?
    /// Whether writes succeed here, if this member leads.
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

    // MARK: the page

    /// The page's own policy says which script may run. No site may put it into a frame, where it could trick an
    /// operator into a click.
    static let page = ServerResponse(
        status: 200, contentType: "text/html; charset=utf-8",
        headers: [("Cache-Control", "no-store"), ("Content-Security-Policy", "frame-ancestors 'none'")],
        body: PackageResources.dashboard_html)

    // MARK: viewers

    /// The whole state first, then its changes.
    func events() async -> AsyncStream<[UInt8]> {
        if viewers.isEmpty {
            await catchUp()
            told = await look()
        }
        // A viewer that falls behind would miss a change for good: its connection ends, and the page starts again.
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

    /// What members said to earlier viewers may be long past. A member that hangs must not hold up the page for long: a write
    /// that does not get through is known after four seconds.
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
            // An event is due even without a change: the page takes silence for a dead agent.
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

    // MARK: the state

    private func look() async -> JSONObject {
        let picture = await fresh.picture(since: time.now - .seconds(1), patience: .milliseconds(500)).snapshot
        let log = await backend.flightLog()
        let etcd = await EtcdReport.read(scope: picture.scope, by: picture.name, time: time)
        // While the store is silent, the first viewer starts from the last cluster that the loop has read.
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

    /// Runs beside the events, so that a silent member doesn't delay them.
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

    // MARK: the last hour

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

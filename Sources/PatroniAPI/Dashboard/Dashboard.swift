// `GET /dashboard`: the page, and the events that keep it up to date.

import PatroniAssessment
import PatroniClusterModel
import PatroniDiagnostics
import PatroniHTTP
import PatroniPlatform
import PatroniPorts
import PatroniSupport

/// Produces the server-sent events that update the dashboard page. The events are computed once for all viewers, and
/// only while there are viewers. dashboard.html documents their fields.
actor Dashboard {
    private let status: StatusHolder
    private let liveStatus: LiveStatusCache
    private let checks: LocalChecks
    private let problemMonitor: ProblemMonitor
    private let backend: any APIBackend
    private let backups: (any BackupControl)?
    private let time: any TimeSource

    private var viewers: [Int: AsyncStream<[UInt8]>.Continuation] = [:]
    private var lastViewerID = 0
    /// The state that was last sent to all viewers.
    private var sentState = JSONObject()
    private var lastSentAt = Moment(nanoseconds: 0)
    private var samples = ChartSampleBuffer()
    private var peerStatusCache = PeerStatusCache()
    /// The cluster state from the last successful DCS read. It is kept while the DCS is unreachable.
    private var lastCluster: Cluster?
    /// The result of the write probe on this member, if it is the leader.
    private var localWriteReport: WriteReport?
    private var localHealth: MemberHealth?
    private var isPollingPeers = false
    private var samplingTask: Task<Void, Never>?
    private var updateTask: Task<Void, Never>?

    init(
        _ status: StatusHolder, _ liveStatus: LiveStatusCache, _ checks: LocalChecks, _ problemMonitor: ProblemMonitor,
        _ backend: any APIBackend, time: any TimeSource, backups: (any BackupControl)? = nil
    ) {
        (self.status, self.liveStatus, self.checks, self.problemMonitor) = (status, liveStatus, checks, problemMonitor)
        (self.backend, self.backups, self.time) = (backend, backups, time)
        Task { [weak self] in await self?.beginSampling() }
    }

    deinit {
        samplingTask?.cancel()
        updateTask?.cancel()
    }

    // MARK: Page

    /// The response with the dashboard's HTML. The HTML contains a content security policy that restricts which script
    /// can run. The header added here forbids framing, to prevent clickjacking.
    static let page = ServerResponse(
        status: 200, contentType: "text/html; charset=utf-8",
        headers: [("Cache-Control", "no-store"), ("Content-Security-Policy", "frame-ancestors 'none'")],
        body: PackageResources.dashboard_html)

    // MARK: Viewers

    /// Returns the event stream for a new dashboard viewer. The first event has the complete state, and later events
    /// have only the changes.
    func events() async -> AsyncStream<[UInt8]> {
        if viewers.isEmpty {
            await refreshForFirstViewer()
            sentState = await collectState()
        }
        // Buffer at most eight events. If a slow viewer overflows the buffer, its connection is closed, so that the
        // page reconnects and receives the complete state again.
        let (stream, viewer) = AsyncStream.makeStream(of: [UInt8].self, bufferingPolicy: .bufferingOldest(8))
        lastViewerID += 1
        let number = lastViewerID
        viewers[number] = viewer
        viewer.onTermination = { _ in Task { [weak self] in await self?.removeViewer(number) } }
        var everything = sentState
        everything["at"] = .string(time.wallTime.iso8601())
        everything["samples"] = .array(samples.samples)
        viewer.yield(Self.encodeServerSentEvent(everything))
        if updateTask == nil { updateTask = Task { [weak self] in await self?.sendUpdates() } }
        return stream
    }

    /// Discards the cached responses of the other members and polls them again. It waits at most five seconds, so that
    /// an unresponsive member does not delay the page for long. The write probe needs four of those seconds to detect a
    /// blocked write.
    private func refreshForFirstViewer() async {
        (peerStatusCache, localWriteReport, lastCluster) = (PeerStatusCache(), nil, nil)
        _ = await collectState()
        let end = time.now + .seconds(5)
        while isPollingPeers, time.now < end { await time.sleep(until: time.now + .milliseconds(20)) }
    }

    private func removeViewer(_ number: Int) { viewers[number] = nil }

    private func sendUpdates() async {
        while !viewers.isEmpty, !Task.isCancelled {
            await time.sleep(until: time.now + .seconds(1))
            let current = await collectState()
            var changes = JSONObject(current.pairs.filter { sentState[$0.key] != $0.value }.map { ($0.key, $0.value) })
            sentState = current
            // Skip an event without changes only if one was sent recently. The page considers the agent down if events
            // stop arriving.
            if changes.isEmpty, time.now - lastSentAt < .milliseconds(1800) { continue }
            changes["at"] = .string(time.wallTime.iso8601())
            broadcast(changes)
        }
        updateTask = nil
    }

    private func broadcast(_ changes: JSONObject) {
        lastSentAt = time.now
        let event = Self.encodeServerSentEvent(changes)
        for viewer in viewers.values {
            if case .dropped = viewer.yield(event) { viewer.finish() }
        }
    }

    private static func encodeServerSentEvent(_ fields: JSONObject) -> [UInt8] {
        Array("data: \(JSON.object(fields).text())\n\n".utf8)
    }

    // MARK: State

    private func collectState() async -> JSONObject {
        let snapshot = await liveStatus.periodicStatus(timeout: .milliseconds(500)).snapshot
        var page = await WhyPage(of: snapshot, backend: backend, backups: backups, health: localHealth, time: time)
        page.absentMembers = await problemMonitor.updateMissingMembers()
        // If the DCS is unreachable and no cluster state is cached here yet, use the last state with a leader that the
        // HA loop read.
        if let cluster = snapshot.cluster ?? (lastCluster == nil ? snapshot.lastClusterWithLeader : nil) {
            lastCluster = cluster
        }
        pollPeers(page.absentMembers.allMembers, snapshot)
        return DashboardView(
            whyPage: page, cluster: lastCluster, peerStatusCache: peerStatusCache, writeReport: localWriteReport,
            now: time.now
        ).fields
    }

    /// Polls the other members in the background, so that an unresponsive member does not delay the events.
    private func pollPeers(_ members: [Member], _ snapshot: StatusSnapshot) {
        guard !isPollingPeers, let cluster = lastCluster, peerStatusCache.isStale(at: time.now) else { return }
        isPollingPeers = true
        let withStories = peerStatusCache.beginWhyPagePollIfDue(on: cluster.history?.rows.last?.timeline, at: time.now)
        let (asking, known) = (
            DashboardPeerPoller(backend: backend, time: time, requestsLeaderChanges: true), peerStatusCache.responses
        )
        let others = members.filter { $0.name != snapshot.name }
        let leader = cluster.leaderName
        Task {
            if leader == snapshot.name {
                localWriteReport = await checks.writeReport(.periodic)
            } else {
                localWriteReport = nil
            }
            async let health = checks.health(.periodic)
            peerStatusCache.update(
                await asking.poll(others, leader: leader, previous: known, includesHistory: withStories), at: time.now,
                time.wallTime)
            localHealth = await health
            isPollingPeers = false
        }
    }

    // MARK: History of the last hour

    private func beginSampling() {
        samplingTask = Task { [weak self, time] in
            while !Task.isCancelled {
                await self?.takeSample()
                await time.sleep(until: time.now + ChartSampleBuffer.interval)
            }
        }
    }

    private func takeSample() {
        let sample = samples.add(status.current, at: time.wallTime)
        if !viewers.isEmpty { broadcast(["at": .string(time.wallTime.iso8601()), "samples": .array([sample])]) }
    }
}

extension ServerResponse {
    static func eventStream(_ stream: AsyncStream<[UInt8]>) -> Self {
        var response = Self(
            status: 200, contentType: "text/event-stream", headers: [("Cache-Control", "no-store")])
        response.stream = stream
        return response
    }
}

// The patroni-vip service: applies the agent's claims to this node's network interfaces.

import Glibc
import Logging
import PatroniAssessment
import PatroniConfiguration
import PatroniDiagnostics
import PatroniPlatform
import PatroniPostgres
import PatroniSupport
import SystemPackage

/// Holds the virtual IP for the agent, which has no privileges. The service enforces the claim's deadline and watches the
/// postmaster by itself, so it also removes the address if the agent has failed. A restarted service resumes from its
/// status file.
struct VirtualIPService {
    /// How long an address outlives the service after SIGTERM. A restart therefore does not interrupt clients.
    private static let restartGracePeriod = Duration.seconds(5)

    private let configuration: VirtualIPConfiguration
    private let time: any TimeSource
    private let log = Logger(label: "patroni.vip")
    private let socket: DatagramSocket
    private let serviceManager = SystemdNotifier()
    private let wakeUps = AsyncStream.makeStream(of: Void.self, bufferingPolicy: .bufferingNewest(1))

    private var addresses: [ManagedAddress] = []
    private var claim: VirtualIPClaim?
    private var postmaster: ProcessHandle?
    private var postmasterExitedAt: Moment?
    private var exitWatch: Task<Void, Never>?
    private var nextRefresh = Moment(nanoseconds: 0)
    private var savedState: JSONObject?
    private var hasReportedForeignClaim = false

    init(_ configuration: VirtualIPConfiguration, host: Host) throws(NodeError) {
        (self.configuration, time) = (configuration, host.time)
        let settings = configuration.settings
        socket = try Self.listen(at: settings.socketFile)
        let saved = try? JSON.parse(FileReading.bytes(settings.statusFile))
        let owned = saved?["owned"].stringArray ?? []
        addresses = settings.addresses.map { [log] in
            ManagedAddress(
                $0, interface: settings.interface, isOwned: owned.contains("\($0.address)"), host: host, log: log)
        }
        if let warning = configuration.warning { log.warning("\(warning)") }
        if let claim = VirtualIPClaim(saved?["claim"]) { accept(claim) }
    }

    /// Runs until the task is cancelled.
    mutating func run() async {
        let wake: @Sendable () -> Void = { [continuation = wakeUps.continuation] in continuation.yield() }
        var alarm: (at: Moment, timer: Alarm)?
        wake()
        for await _ in wakeUps.stream {
            let next = await reconcile()
            socket.whenReadable(wake)
            for address in addresses { address.whenPacketArrives(wake) }
            if alarm?.at != next || next <= time.now {
                alarm?.timer.cancel()
                alarm = (next, time.alarm(at: next, wake))
            }
        }
        alarm?.timer.cancel()
        exitWatch?.cancel()
        // The cancelled task cannot run subprocesses.
        await Task { [addresses, expiry = time.now + Self.restartGracePeriod] in
            for var address in addresses { await address.shortenLifetime(to: expiry) }
        }.value
    }

    /// Brings the addresses into the state that the latest claim requires. Returns when the next call is due.
    private mutating func reconcile() async -> Moment {
        // Check the postmaster first. The agent sends its claim before it stops PostgreSQL, so that claim is then queued.
        if postmasterExitedAt == nil, postmaster?.hasExited != false { postmasterExitedAt = time.now }
        for datagram in socket.receiveQueued() {
            if let claim = VirtualIPClaim(try? JSON.parse(datagram)) { accept(claim) }
        }
        if time.now >= nextRefresh {
            let network = VirtualIPNetwork()
            for index in addresses.indices { addresses[index].refresh(network) }
            (nextRefresh, savedState) = (time.now + ManagedAddress.announcementInterval, nil)
        }
        let tenure = VirtualIPTenure(claim, postmasterExitedAt: postmasterExitedAt, at: time.now)
        for index in addresses.indices { addresses[index].acquireIfRequired(by: tenure) }
        saveState()
        for index in addresses.indices {
            // The timeouts of the tools for one address add up to less than the unit's WatchdogSec.
            serviceManager?.notify("WATCHDOG=1")
            await addresses[index].apply(tenure)
        }
        yieldUnattendedClaim()
        saveState()
        let announcements = addresses.compactMap(\.nextAnnouncement)
        return (announcements + [tenure.expiry ?? nextRefresh]).reduce(nextRefresh, min)
    }

    /// Hands the addresses over if the agent has stopped repeating its claim and another host announces one of them. In
    /// maintenance mode the claim has no deadline, so a replaced primary would otherwise keep attracting clients.
    private mutating func yieldUnattendedClaim() {
        guard claim?.action == .hold, let due = claim?.renewalDue,
            addresses.compactMap(\.lastForeignAnnouncement).contains(where: { $0 > due })
        else { return }
        log.warning("handing the virtual IP over: another host has announced it, and the agent is not responding")
        claim?.action = .handOver
        wakeUps.continuation.yield()
    }

    private mutating func accept(_ new: VirtualIPClaim) {
        guard configuration.member.map({ $0 == new.member }) ?? true else {
            if !hasReportedForeignClaim {
                log.warning(
                    """
                    ignoring the agent of member \(JSON.string(new.member).text()): this service is configured for \
                    another member. HINT: Give each member on this node its own virtual_ip.runtime_dir.
                    """)
            }
            hasReportedForeignClaim = true
            return
        }
        if new.postmaster != claim?.postmaster { watch(new.postmaster) }
        claim = new
    }

    private mutating func watch(_ identity: VirtualIPClaim.Postmaster?) {
        exitWatch?.cancel()
        postmaster = identity.flatMap { identity in
            ProcessHandle(pid: identity.pid).flatMap {
                $0.startTicksSinceBoot == identity.startTicksSinceBoot ? $0 : nil
            }
        }
        postmasterExitedAt = postmaster == nil ? time.now : nil
        exitWatch = postmaster.map { [continuation = wakeUps.continuation] process in
            Task {
                await process.waitForExit()
                continuation.yield()
            }
        }
    }

    /// Writes the status file if its contents have changed or a refresh is due.
    private mutating func saveState() {
        var status = VirtualIPServiceStatus(updatedAt: Moment(nanoseconds: 0), errors: addresses.compactMap(\.error))
        for managed in addresses { status.conflicts["\(managed.virtualIP.address)"] = managed.conflictingHost }
        status.isLinkDown = addresses.contains { $0.linkError != nil }
        status.warning = configuration.warning
        var state = status.json
        state["claim"] = claim?.json
        state["owned"] = JSON(strings: addresses.filter(\.isOwned).map { "\($0.virtualIP.address)" })
        if state == savedState { return }
        savedState = state
        status.updatedAt = time.now
        state.apply(patch: status.json)
        do throws(FileError) {
            try AtomicFile.write(configuration.settings.statusFile, state.text() + "\n", mode: 0o644, policy: .unsynced)
        } catch { log.error("\(error)") }
    }

    /// Creates the socket. Only the service's group can write to it, and the agent's user must be in that group.
    private static func listen(at path: FilePath) throws(NodeError) -> DatagramSocket {
        let address = DatagramSocket.unixAddress(path)
        if (try? DatagramSocket(family: AF_UNIX).send([], to: address)) != nil {
            throw NodeError("could not listen on \"\(path)\": another patroni-vip service is running")
        }
        try NodeError.catching { try FileTree.create(path.parent, mode: 0o755) }
        unlink(path.string)
        let mask = umask(0o117)
        defer { umask(mask) }
        do throws(PatroniPlatform.Errno) {
            let socket = try DatagramSocket(family: AF_UNIX)
            try socket.bind(to: address)
            return socket
        } catch { throw NodeError("could not listen on \"\(path)\": \(error)") }
    }
}

// The service patroni-care: renews this machine's certificates, looks after its member of etcd, and reports on etcd.

import Logging
import PatroniCore
import PatroniPlatform

/// It is apart from the agent because it needs root, and because a witness has no agent. The cluster runs on without it.
struct MaintenanceDaemon {
    private static let pause = Duration.seconds(5)

    private enum Job: Hashable { case certificates, etcd }

    private let host: Host
    private let machine: MachineRecord
    private let log = Logger(label: "patroni.care")
    private var notBefore: [Job: Moment] = [:]
    /// The last attempt's failure, until one succeeds.
    private var failures: [Job: String] = [:]
    /// The troubles that stand in the log already.
    private var told: [String] = []
    private var etcdProcess: Int32?

    init(_ host: Host, _ machine: MachineRecord) {
        self.host = host
        self.machine = machine
    }

    mutating func run() async {
        var admin: EtcdAdmin?
        var seeds: [String] = []
        while !Task.isCancelled {
            await attempt(.certificates, every: .seconds(3600), renewCertificates)
            if machine.runsEtcd {
                let known = StoreFile(layout: host.layout).urls
                if admin == nil || known != seeds { (admin, seeds) = (try? EtcdAdmin(host, machine), known) }
                if let admin { await lookAfterEtcd(admin) }
            }
            await host.time.sleep(until: host.time.now + Self.pause)
        }
    }

    /// Nothing is changed while a command changes the machine. After a failure the job rests for a minute.
    private mutating func attempt(_ job: Job, every rest: Duration, _ work: () async throws(MachineFailure) -> Void)
        async
    {
        guard notBefore[job].map({ host.time.now >= $0 }) ?? true, let lock = MachineLock(host.layout.lock) else {
            return
        }
        defer { lock.release() }
        do throws(MachineFailure) {
            try await work()
            (failures[job], notBefore[job]) = (nil, host.time.now + rest)
        } catch {
            log.error("\(error)")
            failures[job] = "patroni-care on \(machine.name) fails: \(error). Mend that; it tries again by itself."
            notBefore[job] = host.time.now + .seconds(60)
        }
    }

    private func renewCertificates() async throws(MachineFailure) {
        let authority = CertificateAuthority(host: host)
        guard try await authority.isRenewalDue(for: machine) else { return }
        try await authority.issue(for: machine)
        // etcd and the agent notice new files by themselves; PostgreSQL reads them when the agent is reloaded.
        try await host.services.reloadIfRunning(Services.agent)
        log.info("renewed this machine's certificates")
    }

    private mutating func lookAfterEtcd(_ admin: EtcdAdmin) async {
        var report = EtcdReport(at: host.time.wallTime, summary: "etcd: no member answers \(machine.name).")
        do throws(MachineFailure) {
            let condition = EtcdCondition(
                survey: try await admin.survey(), address: machine.address,
                quota: EtcdSettings(layout: host.layout).quota, installed: await replacedProgram())
            (report.summary, report.troubles) = (condition.summary, condition.troubles)
            report.departed = (try? await admin.departed(try admin.voter(in: condition.survey))) ?? []
            publish(report)
            await attempt(.etcd, every: .zero) { [host, log] () throws(MachineFailure) in
                // The reload makes the agent ask etcd for its members at once.
                if try StoreFile(layout: host.layout).follow(condition.survey) {
                    try await host.services.reloadIfRunning(Services.agent)
                }
                guard let chore = condition.chore else { return }
                if let done = try await EtcdUpkeep(admin: admin, host: host).carryOut(chore, condition) {
                    log.info("\(done)")
                }
            }
        } catch {
            report.troubles = ["\(error). Look at patroni-etcd on each machine."]
            publish(report)
        }
    }

    /// The installed version, when a package has replaced the file that the running etcd was started from.
    private mutating func replacedProgram() async -> String? {
        if etcdProcess.flatMap({ ProcessTable.entry($0) })?.name != "etcd" {
            etcdProcess = try? await host.services.mainProcess(of: Services.etcd)
        }
        guard let etcdProcess, FileReading.link("/proc/\(etcdProcess)/exe")?.hasSuffix(" (deleted)") == true,
            let text = try? await host.tools.run(["/usr/bin/etcd", "--version"])
        else { return nil }
        return text.split(separator: "\n").first?.split(separator: " ").last.map(String.init)
    }

    private mutating func publish(_ seen: EtcdReport) {
        var report = seen
        report.troubles += failures.values.sorted()
        for trouble in seen.troubles where !told.contains(trouble) { log.warning("\(trouble)") }
        told = seen.troubles
        do throws(MachineFailure) {
            try OwnedFile.write(EtcdReport.path(scope: machine.scope), report.json.text() + "\n", for: .all)
        } catch { log.error("\(error)") }
    }
}

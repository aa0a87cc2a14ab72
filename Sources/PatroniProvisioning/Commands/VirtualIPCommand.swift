// `patroni vip`, the entry point of the patroni-vip service, and the `--vip` option of `patroni init`.

import ArgumentParser
import PatroniAssessment
import PatroniClusterModel
import PatroniConfiguration
import PatroniDiagnostics
import PatroniPlatform
import PatroniSupport
import SystemPackage

struct VirtualIPCommand: NodeCommand {
    static let configuration = CommandConfiguration(
        commandName: "patroni vip",
        abstract: "Assign the virtual IP to this node while it is the primary. Used by patroni-vip.service.")

    @Argument(help: "Absolute path of the agent's configuration file or directory.", completion: .file())
    var configfile = "/etc/patroni"

    @Flag(
        name: .customLong("check"),
        help: "Check that the configured address is in a local subnet and that no other host uses it, and exit.")
    var check = false

    /// The package scripts use this flag, so that they do not replace a running service with one that cannot start.
    @Flag(name: .customLong("check-start"), help: .hidden)
    var checksStart = false

    func validate() throws {
        guard configfile.hasPrefix("/") else { throw ValidationError("the configuration path must be absolute") }
    }

    func execute() async throws(NodeError) {
        try Host.requireRoot()
        let (host, saved) = (Host(), VirtualIPConfiguration.savedSettingsFile)
        let configuration = try VirtualIPConfiguration(path: FilePath(configfile), orSaved: check ? nil : saved)
        if check { return try await checkAddresses(configuration, on: host) }
        if checksStart { return }
        // The directory exists only if systemd has started the service.
        if FileReading.exists(saved.parent) { try? configuration.save(to: saved) }
        try SetupPreflight.requireBinaries(["ip"], from: .iproute)
        let signals = try NodeError.catching { try SignalStream.start([.interrupt, .terminate]) }
        let running = Task { [service = try VirtualIPService(configuration, host: host)] in
            var service = service
            await service.run()
        }
        SystemdNotifier()?.notify("READY=1")
        for await _ in signals { break }
        running.cancel()
        await running.value
    }

    private func checkAddresses(_ configuration: VirtualIPConfiguration, on host: Host) async throws(NodeError) {
        if FileReading.exists(host.layout.nodeRecordFile) {
            VirtualIPOptions.warnAboutOwnCertificate(in: configuration.tree, on: host)
        }
        let held = await addressesOfLeader(configuration, on: host)
        for virtualIP in configuration.settings.addresses {
            if held.contains("\(virtualIP.address)") {
                _ = try VirtualIPNetwork().interface(for: virtualIP, named: configuration.settings.interface)
                host.printLine(
                    "Virtual IP \(virtualIP.address) is in a local subnet, and the cluster's leader holds it.")
                continue
            }
            var single = configuration.settings
            single.addresses = [virtualIP]
            try await VirtualIPNetwork().requireUnused(single, time: host.time)
            host.printLine("Virtual IP \(virtualIP.address) is in a local subnet, and no host uses it.")
        }
    }

    /// Returns the virtual IPs that the leader holds, or none if the leader is unreachable.
    private func addressesOfLeader(_ configuration: VirtualIPConfiguration, on host: Host) async -> [String] {
        guard let member = try? LocalMember(configuration.tree, time: host.time),
            let leader = try? await member.cluster().leaderMember
        else { return [] }
        return VirtualIPReport(await member.fetchRESTResource("why", of: leader)?["virtual_ip"])?.assigned ?? []
    }
}

struct VirtualIPOptions: ParsableArguments {
    @Option(
        name: .customLong("vip"),
        help: ArgumentHelp(
            """
            Virtual IP that follows the primary, such as 10.0.0.10/24. All database nodes must be in its layer 2 \
            network. Repeat the option to specify an IPv4 address and an IPv6 address.
            """, valueName: "address"))
    var addresses: [String] = []

    /// Adds the addresses to the configuration of the first member. Throws unless they are usable and unused.
    func apply(to tree: inout JSONObject, on host: Host) async throws(NodeError) {
        guard try !parsed(excluding: InterfaceAddress.all.map(\.address)).isEmpty else { return }
        tree.set(
            addresses.count == 1 ? .string(addresses[0]) : JSON(strings: addresses), at: ["virtual_ip", "address"])
        guard let settings = try VirtualIPSettings.read(tree) else { return }
        try await VirtualIPNetwork().requireUnused(settings, time: host.time)
        Self.warnAboutOwnCertificate(in: tree, on: host)
    }

    /// Warns if PostgreSQL does not use the certificate that patroni-care issues, as is usual on an adopted server.
    static func warnAboutOwnCertificate(in tree: JSONObject, on host: Host) {
        let issued = host.layout.memberCertificateAndKeyFile.string
        guard let file = tree["postgresql"]?["parameters"]?["ssl_cert_file"]?.string, file != issued else { return }
        host.printLine(
            """
            WARNING: PostgreSQL on this node uses its own certificate "\(file)", to which the virtual IP is not added. \
            Clients that verify the cluster's CA cannot connect while this node is the primary.
            HINT: Set ssl_cert_file and ssl_key_file to "\(issued)". See "Server certificate" in virtual-ip.md.
            """)
    }

    /// Throws if the option contradicts the first run of `init`, because a repeated run cannot change the addresses.
    func requireSameAsFirstRun(of node: NodeRecord, on host: Host) throws(NodeError) {
        let given = Set(try parsed().map(\.address))
        if given.isEmpty || given == Set(VirtualIPSettings.of(node, host.layout)?.addresses.map(\.address) ?? []) {
            return
        }
        throw NodeError(
            """
            cannot use --vip: this node was set up with a different virtual IP, or without one
            HINT: Run the command again without --vip. To add or change the address afterwards, see virtual-ip.md.
            """)
    }

    private func parsed(excluding ownAddresses: [IPAddress] = []) throws(NodeError) -> [IPNetwork] {
        try NodeError.catching {
            try VirtualIPSettings.parseAddresses(addresses, source: "--vip", excluding: ownAddresses)
        }
    }
}

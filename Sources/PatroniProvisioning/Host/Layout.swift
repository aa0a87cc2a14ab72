// Where a machine that `init` or `join` has set up keeps its files, and on which ports it listens.

import PatroniClusterModel

/// The units in deploy/systemd name the same paths.
struct Layout: Sendable {
    /// Empty on a real machine.
    var root = ""
    var ports = Ports()
    /// The accounts of the two servers.
    var postgres = "postgres"
    var etcd = "etcd"
    /// Replaces the shared scratch directory in a process that does not hold the node's lock.
    var privateScratch: String?

    struct Ports: Sendable {
        var restAPI = 8008
        var door = 8009
        var etcdClients = 2379
        var etcdPeers = 2380
    }

    // Readable for the agent.
    var configuration: String { root + "/etc/patroni" }
    var memberFile: String { configuration + "/patroni.yml" }
    /// Its name sorts behind the member's file, so its list of etcd's servers counts.
    var storeFile: String { configuration + "/store.yml" }
    var certificates: String { configuration + "/tls" }
    var authority: String { certificates + "/ca.crt" }
    /// Certificate and key share a file, so that one rename replaces both.
    var memberIdentity: String { certificates + "/member.pem" }

    // Readable for etcd, which must not see the passwords above.
    var etcdConfiguration: String { root + "/etc/patroni-etcd" }
    var etcdSettings: String { etcdConfiguration + "/etcd.conf" }
    var etcdAuthority: String { etcdConfiguration + "/ca.crt" }
    var etcdIdentity: String { etcdConfiguration + "/etcd.pem" }
    /// systemd deletes this directory whenever etcd stops.
    var etcdRuntime: String { root + "/run/patroni-etcd" }
    /// Settings for a single start of etcd.
    var etcdOnce: String { etcdRuntime + "/once.conf" }

    var state: String { root + "/var/lib/patroni" }
    var record: String { state + "/machine.json" }
    var authorityKey: String { state + "/ca.key" }
    var tokens: String { state + "/tokens.json" }
    var etcdData: String { state + "/etcd" }
    var snapshots: String { state + "/snapshots" }
    var scratch: String { privateScratch ?? state + "/scratch" }

    /// The join service's only writable directory.
    var joinRuntime: String { root + "/run/patroni-door" }

    var lock: String { root + "/run/patroni-machine.lock" }
    var toolsLock: String { root + "/run/patroni-tools.lock" }

    func clientURL(_ address: String) -> String { "https://\(Endpoint(host: address, port: ports.etcdClients))" }
    func peerURL(_ address: String) -> String { "https://\(Endpoint(host: address, port: ports.etcdPeers))" }
}

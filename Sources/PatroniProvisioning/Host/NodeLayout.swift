// The file paths and ports of a node that was set up by `init` or `join`.

import PatroniClusterModel
import SystemPackage

/// The paths, ports and users of a node. The paths must match those in the systemd units in deploy/systemd.
struct NodeLayout: Sendable {
    /// The directory that contains all other paths. In production, this is `/`.
    var root: FilePath = "/"
    var ports = Ports()
    /// The system users that run PostgreSQL and etcd.
    var postgresUser = "postgres"
    var etcdUser = "etcd"
    /// A private scratch directory for a process that does not hold the node's lock and therefore cannot use the shared
    /// directory.
    var scratchDirectoryOverride: FilePath?

    struct Ports: Sendable {
        var restAPI = 8008
        var joinService = 8009
        var pooler = 8010
        var etcdClients = 2379
        var etcdPeers = 2380
    }

    // The agent can read the following files.
    var configurationDirectory: FilePath { root.appending("etc/patroni") }
    var configurationFile: FilePath { configurationDirectory.appending("patroni.yml") }
    /// The file that lists the etcd servers. Its name sorts after `patroni.yml`, so its list takes precedence.
    var etcdEndpointsFile: FilePath { configurationDirectory.appending("store.yml") }
    var certificateDirectory: FilePath { configurationDirectory.appending("tls") }
    var caCertificate: FilePath { certificateDirectory.appending("ca.crt") }
    /// The file with this member's certificate and private key. They share a file, so that one rename replaces both.
    var memberCertificateAndKeyFile: FilePath { certificateDirectory.appending("member.pem") }
    /// The certificate of PostgreSQL, if it is not from the cluster's CA.
    var serverCertificate: FilePath { certificateDirectory.appending("server.crt") }
    var serverKey: FilePath { certificateDirectory.appending("server.key") }
    var serverCACertificate: FilePath { certificateDirectory.appending("server-ca.crt") }

    // etcd can read the following files. They are in a separate directory, so that etcd cannot read the passwords in
    // the agent's files.
    var etcdConfigurationDirectory: FilePath { root.appending("etc/patroni-etcd") }
    var etcdSettingsFile: FilePath { etcdConfigurationDirectory.appending("etcd.conf") }
    var etcdCACertificate: FilePath { etcdConfigurationDirectory.appending("ca.crt") }
    var etcdCertificateAndKeyFile: FilePath { etcdConfigurationDirectory.appending("etcd.pem") }
    /// systemd deletes this directory whenever etcd stops.
    var etcdRuntimeDirectory: FilePath { root.appending("run/patroni-etcd") }
    /// Settings that apply to a single start of etcd.
    var etcdOneTimeSettingsFile: FilePath { etcdRuntimeDirectory.appending("once.conf") }

    var stateDirectory: FilePath { root.appending("var/lib/patroni") }
    var nodeRecordFile: FilePath { stateDirectory.appending("machine.json") }
    var caKey: FilePath { stateDirectory.appending("ca.key") }
    var tokensFile: FilePath { stateDirectory.appending("tokens.json") }
    var etcdDataDirectory: FilePath { stateDirectory.appending("etcd") }
    var snapshotDirectory: FilePath { stateDirectory.appending("snapshots") }
    var scratchDirectory: FilePath { scratchDirectoryOverride ?? stateDirectory.appending("scratch") }

    /// The join service's only writable directory.
    var joinServiceRuntimeDirectory: FilePath { root.appending("run/patroni-door") }

    var lockFile: FilePath { root.appending("run/patroni-machine.lock") }
    var subprocessLockFile: FilePath { root.appending("run/patroni-tools.lock") }

    func etcdClientURL(at address: String) -> String { "https://\(Endpoint(host: address, port: ports.etcdClients))" }
    func etcdPeerURL(at address: String) -> String { "https://\(Endpoint(host: address, port: ports.etcdPeers))" }
}

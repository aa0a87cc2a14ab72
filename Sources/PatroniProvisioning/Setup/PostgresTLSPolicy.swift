// The TLS requirements that a new cluster places on superuser, replication and rewind connections.

import PatroniConfiguration
import PatroniSupport
import SystemPackage

/// The TLS settings for a new cluster's PostgreSQL connections. Only `init` applies them. A node that joins copies the
/// settings of an existing member.
struct PostgresTLSPolicy: Sendable {
    let layout: NodeLayout

    /// Adds the TLS settings and `pg_hba` rules to `settings`. An adopted server (`isAdopted`) keeps its socket
    /// directory and existing `pg_hba` rules.
    func apply(to settings: inout JSONObject, isAdopted: Bool) {
        let postgres = settings["postgresql"]
        let superuser = postgres?["authentication"]?["superuser"]?["username"]?.string ?? "postgres"
        var rules = ["hostnossl all \(superuser) all reject"]
        let verification: JSON
        if postgres?["parameters"]?["ssl_cert_file"]?.string == layout.memberCertificateAndKeyFile.string {
            verification = ["sslmode": "verify-full", "sslrootcert": .string(layout.caCertificate.string)]
            // Connect the agent through the Unix socket. libpq does not use TLS there, so a bad certificate cannot lock
            // the agent out of its own server.
            settings.set(.bool(true), at: ["postgresql", "use_unix_socket"])
            if isAdopted {
                rules.append("local all \(superuser) scram-sha-256")
            } else {
                settings.set(
                    .string("/var/run/postgresql"), at: ["postgresql", "parameters", "unix_socket_directories"])
            }
        } else {
            // The cluster's CA did not sign this server's certificate, so authenticate the server through SCRAM channel
            // binding instead.
            verification = ["sslmode": "require", "channel_binding": "require"]
        }
        // No separate settings are needed for pg_rewind, because it connects with the superuser's settings.
        settings.apply(patch: [
            "postgresql": [
                "authentication": ["superuser": verification, "replication": verification],
                "pg_hba": JSON(strings: rules + (postgres?["pg_hba"]).stringArray),
            ]
        ])
    }
}

// What the image's entrypoint makes of its variables, run where no container is.

import Glibc
import TestSupport
import Testing

extension IntegrationTests {
    /// Needs root, to become another user.
    @Suite("In the image", .enabled(if: getuid() == 0)) struct InTheImage {
        /// CRI-O adds the pod's uid to /etc/passwd under a name that is not a role. `nobody` is such a user.
        @Test func `a uid with another name is named postgres`() async throws {
            let lab = try await Lab.shared.value
            let folder = try await Shell.check("mktemp -d \(lab.folder)/image.XXXXXX")
            let entry = try await Shell.check(
                """
                chown nobody \(folder) && cp \(Lab.root)/deploy/image/entrypoint \(folder) && cd \(folder)
                setpriv --reuid nobody --clear-groups env PATRONI_RUN_DIR=\(folder) PATRONI_CONFIG_FILE=unused \
                    PATRONI_POSTGRESQL_DATA_DIR=\(folder)/data /bin/sh entrypoint cat passwd
                """)
            #expect(entry.hasPrefix("postgres:x:\(try await Shell.check("id -u nobody")):"))
            let runtime = try await Shell.check("cat \(Lab.root)/deploy/image/install-runtime")
            #expect(runtime.contains("passwd: extrausers files"))
        }

        @Test func `a shell in the container gets into PostgreSQL without a password`() async throws {
            let lab = try await Lab.shared.value
            let folder = try await Shell.check("mktemp -d \(lab.folder)/image.XXXXXX")
            try await Shell.check(
                """
                chown postgres: \(folder) && chmod 755 \(folder)
                sed 's#/usr/local/bin/patroni#\(lab.ours.agent)#g; s#/run/postgresql#\(folder)#' \
                    \(Lab.root)/deploy/image/entrypoint > \(folder)/entrypoint
                """)
            let (rest, postgres) = (TestPorts.next(), TestPorts.next())
            let container = try Daemon(
                "container", command: lab.asUser + ["/bin/sh", "\(folder)/entrypoint"], logFile: "\(folder)/log",
                environment: [
                    "PATRONI_RUN_DIR": "\(folder)/run", "PATRONI_SCOPE": "demo", "PATRONI_NAME": "demo-0",
                    "PATRONI_SUPERUSER_PASSWORD": "a", "PATRONI_REPLICATION_PASSWORD": "b", "HOME": folder,
                    "PATRONI_INITDB_LOCALE": "C.UTF-8", "PATRONI_POSTGRESQL_DATA_DIR": "\(folder)/volume/data",
                    "PATRONI_POSTGRESQL_BIN_DIR": lab.postgresPrograms, "PATRONI_EMBEDDED_PATH": "\(folder)/store.db",
                    "PATRONI_RESTAPI_LISTEN": "127.0.0.1:\(rest)",
                    "PATRONI_RESTAPI_CONNECT_ADDRESS": "127.0.0.1:\(rest)",
                    "PATRONI_POSTGRESQL_LISTEN": "127.0.0.1:\(postgres)",
                    "PATRONI_POSTGRESQL_CONNECT_ADDRESS": "127.0.0.1:\(postgres)",
                ])
            let psql =
                "\(lab.asUser.joined(separator: " ")) psql -XAt -h \(folder) -p \(postgres) -c 'SELECT current_user'"
            try await eventually("psql gets in", within: .seconds(60)) {
                let answer = try await Shell.run("cd / && \(psql)")
                if answer.text == "postgres" { return true }
                throw CommandFailed(result: answer)
            }
            try await container.end(SIGTERM)
        }
    }
}

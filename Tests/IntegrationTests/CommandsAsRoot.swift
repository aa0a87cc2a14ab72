// Root does not run a program that the database user has chosen.

import Glibc
import TestSupport
import Testing

extension IntegrationTests {
    @Suite("Commands as root", .enabled(if: getuid() == 0)) struct CommandsAsRoot {
        @Test func `PostgreSQL binaries run without the privileges and the environment of root`() async throws {
            let lab = try await Lab.shared.value
            let directory = "\(lab.folder)/as-root"
            try await Shell.check(
                """
                mkdir -p \(directory)/bin \(directory)/data/pg_wal \(directory)/data/global && cd \(directory)
                echo 14 > data/PG_VERSION; truncate -s 8192 data/global/pg_control; touch calls
                for name in postgres initdb pg_ctl pg_controldata pg_basebackup pg_isready; do
                    printf '#!/bin/sh\\necho $(id -u) $ROOT_SECRET >> %s/calls\\necho postgres 15.1\\n' $PWD > bin/$name
                done
                printf 'instead_of: /old\\nbin_dir: %s/bin\\n' $PWD > data.bin_dir
                chown -R postgres .; chmod -R a+rx .; chmod 666 calls
                for bin in /old $PWD/bin; do cat > ${bin##*/}.yml <<END
                {scope: s, name: a, embedded: {path: $PWD/dcs}, restapi: {listen: '127.0.0.1:\(TestPorts.next())'},
                 postgresql: {listen: '127.0.0.1:\(TestPorts.next())', connect_address: 'a:1', data_dir: $PWD/data,
                  bin_dir: $bin, authentication: {superuser: {username: a}, replication: {username: b}}}}
                END
                done; chown postgres bin.yml
                """)
            func run(_ command: String) async throws -> String {
                try await Shell.run("cd \(directory); : > calls; ROOT_SECRET=x \(command) 2>&1").output
            }
            let commands =
                ["old.yml", "bin.yml"].flatMap {
                    ["\(lab.ours.agent) --validate-config \($0)", "\(lab.ours.agent) preflight --timeout 1 \($0)"]
                } + [
                    "PATRONI_POSTGRESQL_DATA_DIR=data PATRONI_POSTGRESQL_BIN_DIR=/old \(lab.ours.agent) --generate-sample-config"
                ]
            for command in commands {
                let output = try await run(command)
                #expect(try await Shell.check("sort -u \(directory)/calls") == "65534", "\(command): \(output)")
            }
            #expect(try await run(commands[0]).contains("version (14) doesn't match"))

            try await Shell.check("chmod 700 \(directory)/bin")
            let output = try await run(commands[0])
            #expect(output.contains("was not checked") && !output.contains("postgresql.data_dir"), "\(output)")
        }
    }
}

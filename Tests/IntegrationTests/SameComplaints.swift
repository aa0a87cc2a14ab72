// `patroni --validate-config` beside real Patroni: the same files, the same lines, the same status.
// Facts: CFG-289, CFG-295, CFG-294.

import Testing

extension IntegrationTests {
    @Suite("The same complaints") struct SameComplaints {
        /// Each of these is laid over a valid file, section by section.
        static let sections = [
            "", "scope:", "log: 5", "log: {level: info, format: [], loggers: x, mode: 999, max_queue_size: '5'}",
            "log: {type: json, format: [a, {b: c}, {d: 5}], traceback_level: debug, static_fields: []}",
            "log: {type: json, format: [a, {b: c}], file_num: 3, dateformat: x}",
            "thread_pool_size: 3", "thread_stack_size: 65537", "thread_stack_size: 131072",
            "ctl: {insecure: 1, cacert: 5}", "restapi: {listen: '1.2.3.4:x'}", "restapi: {listen: 'nobody.invalid:1'}",
            "restapi: {listen: '127.0.0.1:1', connect_address: 'localhost:1', authentication: {username: 5}}",
            "restapi: {listen: '127.0.0.1:1', connect_address: '[::1]:1', verify_client: Required}",
            "restapi: {listen: '127.0.0.1:1', connect_address: 'h:1', server_tokens: ProductOnly, allowlist: x}",
            "restapi: {listen: '127.0.0.1:1', connect_address: 'h:1', request_queue_size: 5000, http_extra_headers: x}",
            "restapi: {listen: '127.0.0.1:1', connect_address: 'h:1', handshake_timeout: 0, request_timeout: '5'}",
            "consul: {url: u, port: 0}", "kubernetes: {labels: {}, ports: [{name: a, port: 0}]}",
            "bootstrap: {dcs: {postgresql: {pg_hosts: x}}}",
            "bootstrap: {}", "bootstrap: {dcs: 5}", "bootstrap: {dcs: {}, initdb: [5, a, {b: c}], method: 5}",
            "bootstrap: {dcs: {ttl: 10, loop_wait: 0, retry_timeout: '2', synchronous_mode: maybe}}",
            "bootstrap: {dcs: {ttl: 30s, maximum_lag_on_failover: -1, member_slots_ttl: 5min}}",
            "bootstrap: {dcs: {synchronous_node_count: 0, synchronous_mode: false}}",
            "bootstrap: {dcs: {synchronous_mode: quorum, synchronous_mode_strict: 'on', standby_cluster: {}}}",
            "bootstrap: {dcs: {standby_cluster: {port: '5', create_replica_methods: [], host: 5}}}",
            "bootstrap: {dcs: {postgresql: {use_slots: 'yes', pg_hba: x, parameters: {max_connections: 300000}}}}",
            "bootstrap: {dcs: {postgresql: {parameters: {max_locks_per_transaction: 5, max_wal_senders: x}}}}",
            "etcd3: {}", "etcd3: {hosts: ['127.0.0.1:1', 'nobody.invalid:1']}", "etcd3: {hosts: 'a:x,127.0.0.1:1'}",
            "etcd3: {srv: 5, protocol: x}", "etcd: {url: 5, cert: 6}", "consul: {}", "consul: {url: u, port: 70000}",
            "consul: {url: u, consistency: none, checks: x, verify: 5}", "zookeeper: {hosts: 'a:x', use_ssl: 5}",
            "kubernetes: {}", "kubernetes: {labels: {}, ports: [{name: 5}, {name: a, port: 5}], use_endpoints: 5}",
            "exhibitor: {hosts: x}", "citus: {group: -1}", "watchdog: {mode: never, safety_margin: -2, device: 5}",
            "watchdog: {mode: off}", "tags: {nofailover: true, failover_priority: 1, nosync: 1, replicatefrom: 5}",
            "tags: {failover_priority: -1, clonefrom: x, nostream: 0}", "tags:",
        ]

        private static let postgres = """
            listen: '127.0.0.1:1', connect_address: 'h:1', data_dir: /nowhere/data,
              authentication: {replication: {username: r}, superuser: {username: s}}
            """
        static let ofPostgres = [
            "bin_dir: /nowhere", "bin_dir: /etc", "bin_dir: /etc/passwd", "bin_name: {pg_ctl: nonsense, initdb: ''}",
            "parameters: null", "pg_ctl_timeout: x, use_pg_rewind: 'on'", "proxy_address: 'localhost:5'",
            "pg_ident: [5]", "pg_hosts: [5]",
            "data_dir: /etc", "data_dir: /etc/passwd", "data_dir: ''", "authentication: {replication: {password: x}}",
            "listen: '*,a:5'", "parameters: {unix_socket_directories: 5}",
        ]

        @Test func `about whatever may be wrong with a file`() async throws {
            let lab = try await Lab.shared.value
            let python = try await lab.realPatroni()
            let folder = try await Shell.check(
                "mktemp -d \(lab.folder)/check.XXXXXX && chmod 755 \(lab.folder)/check.*")
            let ofAll = Self.sections.map { section in
                let rest = [
                    "name": "a", "scope": "s", "restapi": "{listen: '127.0.0.1:1', connect_address: 'h:1'}",
                    "etcd3": "{url: 'http://127.0.0.1:1'}",
                    "postgresql": "{bin_dir: \(lab.postgresPrograms), \(Self.postgres)}",
                ]
                let mine = section.prefix { $0 != ":" }
                return ([section] + rest.filter { $0.key != mine }.map { "\($0.key): \($0.value)" })
            }
            let ofPostgres = Self.ofPostgres.map { text in
                [
                    "{name: a, scope: s, etcd3: {url: 'http://127.0.0.1:1'},",
                    "restapi: {listen: '127.0.0.1:1', connect_address: 'h:1'},",
                    "postgresql: {\(Self.postgres), \(text)}}",
                ]
            }
            let files = ofAll + ofPostgres
            for (number, lines) in files.enumerated() {
                try await Shell.check("cat > \(folder)/\(number) <<'END'\n\(lines.joined(separator: "\n"))\nEND")
            }
            async let answers = Self.ask(lab.ours, about: files.count, in: folder)
            let theirs = try await Self.ask(python, about: files.count, in: folder)
            for (number, ours) in try await answers.enumerated() {
                #expect(ours == theirs[number], "\(files[number])")
            }
        }

        /// The program's complaints about each file, sorted, followed by its exit status.
        private static func ask(
            _ program: Implementation, about count: Int, in folder: String
        ) async throws -> [String] {
            let text = try await Shell.check(
                """
                for number in $(seq 0 \(count - 1)); do
                    \(program.agent) --validate-config \(folder)/$number 2>&1 >/dev/null | sort
                    echo "status ${PIPESTATUS[0]}"
                    echo ====
                done
                """, seconds: 600)
            let answers = text.split(separator: "====").map { $0.trimmed }
            try #require(answers.count == count)
            return answers
        }
    }
}

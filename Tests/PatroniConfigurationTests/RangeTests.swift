// Numbers that Patroni runs with are accepted, and rejected values reveal no secret.

import PatroniClusterModel
import PatroniPlatform
import Testing

@testable import PatroniConfiguration

@Suite struct RangeTests {
    @Test(arguments: [
        "log: {file_num: 10080, max_queue_size: 5000000}", "log: {file_num: -1, file_size: 0, max_queue_size: 0}",
        "log: {traceback_level: INFO}", "restapi: {request_queue_size: 65535}", "postgresql: {pg_ctl_timeout: 604800}",
        "bootstrap: {dcs: {synchronous_node_count: 2000, retry_timeout: 9223372036854775807}}",
    ])
    func `values that Patroni runs with are accepted`(patch: String) throws {
        #expect(try problems(patch) == [])
    }

    @Test func `zero disables log rotation and the limit of the log queue`() throws {
        let local = try tree(minimal).patched(with: try tree("log: {file_size: 0, max_queue_size: 0}"))
        let options = try AgentConfiguration(local: local).log.options
        #expect(options.maximumFileSize == .max && options.maximumQueueSize == .max)
    }

    @Test func `a long pg_ctl_timeout in the dynamic configuration takes effect`() throws {
        let dynamic = try tree("{retry_timeout: 9223372036854775807, postgresql: {pg_ctl_timeout: 604800}}")
        #expect(
            try AgentConfiguration(local: try tree(minimal), dynamic: dynamic).postgres.startTimeout
                == .seconds(604_800))
        #expect(try DynamicSettings(dynamic).settings.retryTimeout == .seconds(14))
    }

    @Test(arguments: [
        "restapi: {authentication: 'admin:s3cret'}", "consul: {token: [s3cret]}", "zookeeper: {auth_data: 'u:s3cret'}",
        "etcd3: [{password: s3cret}]",
    ])
    func `a misplaced secret is not quoted`(patch: String) throws {
        let found = try problems(patch)
        #expect(!found.isEmpty && !found.joined().contains("s3cret"), "\(found)")
    }
}

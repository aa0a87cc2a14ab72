// The DCS checks that do not involve keys: clock skew and this member's permissions.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniHTTP
import PatroniPlatform
import PatroniSupport

/// Diagnostic DCS queries. The HA loop never makes them.
package enum DCSProbe {
    package enum ClockComparison: Sendable, Equatable {
        /// The local clock minus the server's clock.
        case localClockAheadBy(Duration)
        /// The DCS is on this host.
        case sameHost
        case unknown
    }

    /// Compares the local clock with the `Date` header of a server response.
    package static func compareClocks(
        _ configuration: AgentConfiguration, time: any TimeSource, by deadline: Moment
    ) async -> ClockComparison {
        switch configuration.dcs {
        case .embedded: return .sameHost
        // ZooKeeper does not report its time.
        case .zookeeper: return .unknown
        case .consul(let settings):
            var tls = settings.tls
            tls.verifiesServer = false
            let url = "\(settings.usesTLS ? "https" : "http")://\(settings.endpoint)/v1/status/leader"
            return await clockDifference(url, tls: tls, time: time, by: deadline).map(ClockComparison.localClockAheadBy)
                ?? .unknown
        case .etcd(let settings), .etcd3(let settings):
            var tls = settings.tls
            tls.verifiesServer = false
            let scheme = settings.usesTLS ? "https" : "http"
            for endpoint in settings.endpoints {
                let url = "\(scheme)://\(endpoint)/version"
                if let found = await clockDifference(url, tls: tls, time: time, by: deadline) {
                    return .localClockAheadBy(found)
                }
            }
            return .unknown
        case .kubernetes(let settings):
            guard let access = try? KubernetesConnectionSettings.find(settings, environment: ProcessEnvironment.read())
            else {
                return .unknown
            }
            // An error response also has a `Date` header.
            let found = await clockDifference(access.server.url + "/version", tls: access.tls, time: time, by: deadline)
            return found.map(ClockComparison.localClockAheadBy) ?? .unknown
        }
    }

    /// The result of checking this member's RBAC permissions.
    package enum PermissionReport: Sendable {
        /// This DCS type has no permissions to check.
        case notApplicable
        case checkFailed(DCSError)
        case checked(missing: [KubernetesPermission], of: [KubernetesPermission], account: KubernetesServiceAccount)
    }

    /// Queries the API server for each required permission of the authenticated account.
    package static func checkPermissions(
        _ configuration: AgentConfiguration, time: any TimeSource, by deadline: Moment,
        environment: [String: String] = ProcessEnvironment.read()
    ) async -> PermissionReport {
        guard case .kubernetes(let settings) = configuration.dcs else { return .notApplicable }
        let gateway: KubernetesGateway
        let namespace: String
        let account: KubernetesServiceAccount
        do throws(DCSError) {
            let access = try KubernetesConnectionSettings.find(settings, environment: environment)
            namespace = access.namespace(settings)
            account =
                access.credentials.bearerToken.flatMap(KubernetesServiceAccount.init(token:))
                ?? KubernetesServiceAccount(namespace: namespace, name: "default")
            gateway = try KubernetesGateway(
                connectionSettings: access, bypasses: false, retriableStatuses: settings.retriableHTTPStatusCodes,
                serverSelectionSeed: 0,
                time: time,
                logger: .silent)
        } catch { return .checkFailed(error) }
        defer { Task { await gateway.close() } }
        let needed = KubernetesPermission.needed(settings, cluster: configuration.clusterID, namespace: namespace)
        var missing: [KubernetesPermission] = []
        for right in needed {
            let call = KubernetesRequest(
                method: .post, path: "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews",
                body: right.accessReviewRequestBody)
            do throws(DCSError) {
                let response = try await gateway.call(call, by: deadline)
                if response.json["status"]?["allowed"]?.bool != true { missing.append(right) }
            } catch { return .checkFailed(error) }
        }
        return .checked(missing: missing, of: needed, account: account)
    }

    private static func clockDifference(
        _ url: String, tls: ClientTLSSettings, time: any TimeSource, by deadline: Moment
    ) async -> Duration? {
        guard let transport = try? HTTPTransport(tls: tls, time: time) else { return nil }
        let end = min(deadline, time.now + .seconds(3))
        guard let response = try? await transport.send(HTTPRequest(.get, url), by: end),
            let serverTime = response.header("Date").flatMap(WallTime.init(httpDate:))
        else { return nil }
        // The header is truncated to whole seconds, so add half a second, the average truncation error.
        return time.wallTime - (serverTime + .milliseconds(500))
    }
}

extension Logger {
    /// A logger for requests whose failures the caller reports itself.
    static var silent: Logger {
        var logger = Logger(label: "patroni.dcs")
        logger.logLevel = .critical
        return logger
    }
}

extension WallTime {
    /// Parses an HTTP date such as `Sun, 06 Nov 1994 08:49:37 GMT`.
    init?(httpDate text: String) {
        let months = ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"]
        let words = text.split(separator: " ")
        guard words.count == 6, words[5] == "GMT", let month = months.firstIndex(of: String(words[2])) else {
            return nil
        }
        self.init(text: "\(words[3])-\((month + 1).zeroPadded(2))-\(words[1])T\(words[4])Z")
    }
}

extension KubernetesCredentials {
    /// The bearer token, or nil if these credentials use none. Reading this property can block briefly, because it
    /// might read a small token file from an in-memory file system.
    fileprivate var bearerToken: String? {
        switch self {
        case .token(let text): text
        case .tokenFile(let path): try? FileReading.text(path)
        case .none, .password: nil
        }
    }
}

// Determines the API server address and this member's credentials, from the pod or from a kubeconfig (DCS-169).

import PatroniClusterModel
import PatroniConfiguration
import PatroniHTTP
import PatroniPlatform
import SystemPackage

/// The method of authentication to the API server.
enum KubernetesCredentials: Sendable, Hashable {
    /// A client certificate, or no authentication.
    case none
    case token(String)
    /// A token file that is reread periodically, because a pod's token is rotated while the pod runs.
    case tokenFile(FilePath)
    case password(username: String, password: String)
}

/// One address of the Kubernetes API.
struct KubernetesServer: Sendable, Hashable {
    /// The server's URL in the form `https://host:port`. The server certificate must match the host.
    var url: String
    /// The address to connect to instead of resolving the host name.
    var addressOverride: String?

    /// The connection target, for use in messages.
    var displayAddress: String { addressOverride ?? url }

    static func url(_ scheme: String, _ host: String, _ port: String) -> String {
        "\(scheme)://\(host.contains(":") && !host.hasPrefix("[") ? "[\(host)]" : host):\(port)"
    }
}

/// The settings needed to connect to the Kubernetes API.
struct KubernetesConnectionSettings: Sendable {
    var server: KubernetesServer
    var tls = ClientTLSSettings()
    var credentials = KubernetesCredentials.none
    /// The namespace specified by the pod or the kubeconfig, if any.
    var namespace: String?
    /// The name to verify in the certificate when an API server is reached directly by its address.
    var expectedCertificateName = "kubernetes.default.svc"

    static let serviceAccountDirectory: FilePath = "/var/run/secrets/kubernetes.io/serviceaccount"

    /// The namespace of the cluster's objects.
    func namespace(_ settings: KubernetesSettings) -> String { settings.namespace ?? namespace ?? "default" }

    /// Uses the pod's environment variables and service account files if they exist, and the kubeconfig otherwise.
    static func find(
        _ settings: KubernetesSettings, environment: [String: String], directory: FilePath = serviceAccountDirectory
    ) throws(DCSError) -> KubernetesConnectionSettings {
        if let pod = fromPodServiceAccount(settings, environment: environment, directory: directory) { return pod }
        var files: [(path: FilePath, bytes: [UInt8])] = []
        var problem: FileError?
        for path in Kubeconfig.paths(environment) {
            do throws(FileError) { files.append((path, try FileReading.bytes(path))) } catch {
                // A missing kubeconfig file is not an error, provided that another listed file exists.
                problem = problem ?? error
                if FileReading.exists(path) { throw DCSError(.denied, "kubernetes: \(error)") }
            }
        }
        if files.isEmpty {
            throw DCSError(
                .denied,
                "kubernetes: not running in a pod (KUBERNETES_SERVICE_HOST, KUBERNETES_SERVICE_PORT and the files in"
                    + " \"\(directory)\" are required), and no kubeconfig was found\(problem.map { ": \($0)" } ?? "")")
        }
        return try Kubeconfig.connectionSettings(from: files, context: settings.kubeconfigContext)
    }

    private static func fromPodServiceAccount(
        _ settings: KubernetesSettings, environment: [String: String], directory: FilePath
    ) -> KubernetesConnectionSettings? {
        let authorities = settings.caFile ?? directory.appending("ca.crt")
        let tokenFile = directory.appending("token")
        guard let host = environment["KUBERNETES_SERVICE_HOST"], !host.isEmpty,
            let port = environment["KUBERNETES_SERVICE_PORT"], !port.isEmpty,
            let token = try? FileReading.text(tokenFile), !token.isEmpty,
            let certificate = try? FileReading.text(authorities), !certificate.isEmpty
        else { return nil }
        var access = KubernetesConnectionSettings(
            server: KubernetesServer(url: KubernetesServer.url("https", host, port)))
        access.tls.caFile = authorities
        access.credentials = .tokenFile(tokenFile)
        access.namespace = (try? FileReading.text(directory.appending("namespace"))).flatMap { text in
            let name = text.prefix { $0 != "\n" && $0 != " " }
            return name.isEmpty ? nil : String(name)
        }
        // If KUBERNETES_SERVICE_HOST is a host name instead of an IP address, the API server's certificate contains
        // that name.
        if !host.contains(":"), host.contains(where: { $0.isLetter }) { access.expectedCertificateName = host }
        return access
    }
}

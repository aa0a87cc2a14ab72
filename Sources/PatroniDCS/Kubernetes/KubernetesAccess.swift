// The API server's address and this member's credentials: from inside a pod, or from a kubeconfig (DCS-169).

import PatroniClusterModel
import PatroniConfiguration
import PatroniHTTP
import PatroniPlatform
import SystemPackage

/// How to log in.
enum KubernetesLogin: Sendable, Hashable {
    /// By client certificate, or not at all.
    case none
    case token(String)
    /// A file that is read again from time to time: a pod's token is replaced while the pod runs.
    case tokenFile(FilePath)
    case password(username: String, password: String)
}

/// One address of the API.
struct KubernetesServer: Sendable, Hashable {
    /// `https://host:port`, the host being the name that the certificate must have.
    var url: String
    /// Where to connect to instead of looking the name up.
    var address: String?

    /// The address that the connection goes to, for messages.
    var shown: String { address ?? url }

    static func url(_ scheme: String, _ host: String, _ port: String) -> String {
        "\(scheme)://\(host.contains(":") && !host.hasPrefix("[") ? "[\(host)]" : host):\(port)"
    }
}

/// Everything needed to speak to the API.
struct KubernetesAccess: Sendable {
    var server: KubernetesServer
    var tls = ClientTLSSettings()
    var login = KubernetesLogin.none
    /// The namespace that the pod or the kubeconfig names; nil: none.
    var namespace: String?
    /// The name in the API servers' certificates when they are reached by their own addresses.
    var certificateName = "kubernetes.default.svc"

    static let directory: FilePath = "/var/run/secrets/kubernetes.io/serviceaccount"

    /// The namespace of the cluster's objects.
    func namespace(_ settings: KubernetesSettings) -> String { settings.namespace ?? namespace ?? "default" }

    /// From the pod's variables and files when they are there; else from the kubeconfig.
    static func find(
        _ settings: KubernetesSettings, environment: [String: String], directory: FilePath = directory
    ) throws(StoreFailure) -> KubernetesAccess {
        if let pod = inPod(settings, environment, directory) { return pod }
        var files: [(path: FilePath, bytes: [UInt8])] = []
        var problem: FileError?
        for path in Kubeconfig.paths(environment) {
            do throws(FileError) { files.append((path, try FileReading.bytes(path))) } catch {
                // When several files are named, some may be missing.
                problem = problem ?? error
                if FileReading.exists(path) { throw StoreFailure(.denied, "kubernetes: \(error)") }
            }
        }
        if files.isEmpty {
            throw StoreFailure(
                .denied,
                "kubernetes: this is no pod (KUBERNETES_SERVICE_HOST, KUBERNETES_SERVICE_PORT and the files in"
                    + " \(directory) are needed) and there is no kubeconfig either\(problem.map { ": \($0)" } ?? "")")
        }
        return try Kubeconfig.access(files, context: settings.context)
    }

    private static func inPod(
        _ settings: KubernetesSettings, _ environment: [String: String], _ directory: FilePath
    ) -> KubernetesAccess? {
        let authorities = settings.authorities ?? directory.appending("ca.crt")
        let tokenFile = directory.appending("token")
        guard let host = environment["KUBERNETES_SERVICE_HOST"], !host.isEmpty,
            let port = environment["KUBERNETES_SERVICE_PORT"], !port.isEmpty,
            let token = try? FileReading.text(tokenFile), !token.isEmpty,
            let certificate = try? FileReading.text(authorities), !certificate.isEmpty
        else { return nil }
        var access = KubernetesAccess(server: KubernetesServer(url: KubernetesServer.url("https", host, port)))
        access.tls.authorities = authorities
        access.login = .tokenFile(tokenFile)
        access.namespace = (try? FileReading.text(directory.appending("namespace"))).flatMap { text in
            let name = text.prefix { $0 != "\n" && $0 != " " }
            return name.isEmpty ? nil : String(name)
        }
        // When a name leads to the Service, the servers' certificate has that name.
        if !host.contains(":"), host.contains(where: { $0.isLetter }) { access.certificateName = host }
        return access
    }
}

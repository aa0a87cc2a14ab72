// Reads the cluster and the user from kubeconfig files (DCS-169).

import PatroniClusterModel
import PatroniConfiguration
import PatroniHTTP
import PatroniPlatform
import PatroniSupport
import SystemPackage

enum Kubeconfig {
    /// Returns the paths of the kubeconfig files. `KUBECONFIG` can list several, separated by colons.
    static func paths(_ environment: [String: String]) -> [FilePath] {
        let named = environment["KUBECONFIG"]?.split(separator: ":").map(String.init) ?? []
        return (named.isEmpty ? [(environment["HOME"] ?? "/root") + "/.kube/config"] : named).map { FilePath($0) }
    }

    /// Returns the connection settings of `context`. If no file defines that context, the first `current-context` is
    /// used.
    static func connectionSettings(
        from files: [(path: FilePath, bytes: [UInt8])], context desired: String
    ) throws(DCSError) -> KubernetesConnectionSettings {
        let tree = try merged(files)
        let file = files.map(\.path.string).joined(separator: ":")
        let names = [desired, tree["current-context"]?.string].compactMap { $0 }
        guard let context = names.lazy.compactMap({ entry(named: $0, ofKind: "context", in: tree) }).first else {
            throw DCSError(
                .denied,
                """
                kubernetes: kubeconfig "\(file)" has no context "\(desired)" and no current context (set \
                kubernetes.context)
                """
            )
        }
        guard let cluster = entry(named: context["cluster"]?.string ?? "", ofKind: "cluster", in: tree),
            let url = cluster["server"]?.string,
            let user = entry(named: context["user"]?.string ?? "", ofKind: "user", in: tree)
        else {
            throw DCSError(
                .denied, "kubernetes: the context in kubeconfig \"\(file)\" does not specify both a cluster and a user")
        }
        var access = KubernetesConnectionSettings(server: try apiServer(url: url, cluster: cluster, fileName: file))
        access.namespace = context["namespace"]?.string
        if let name = cluster["tls-server-name"]?.string, !name.isEmpty { access.expectedCertificateName = name }
        try readTLS(cluster: cluster, user: user, fileName: file, into: &access.tls)
        if let path = user["tokenFile"]?.string, !path.isEmpty {
            // Prefer the token file to an inline token, because the token in the file is replaced when it is rotated.
            access.credentials = .tokenFile(FilePath(path))
        } else if let token = user["token"]?.string, !token.isEmpty {
            access.credentials = .token(token)
        } else if let name = user["username"]?.string, let password = user["password"]?.string {
            access.credentials = .password(username: name, password: password)
        } else if user["exec"] != nil || user["auth-provider"] != nil {
            throw DCSError(
                .denied,
                """
                kubernetes: kubeconfig "\(file)" uses "exec" or "auth-provider" authentication, which is not \
                supported (use a token or a client certificate)
                """
            )
        }
        return access
    }

    /// Merges the files as kubectl does: each cluster, user and context is taken entirely from the first file that
    /// defines it.
    private static func merged(_ files: [(path: FilePath, bytes: [UInt8])]) throws(DCSError) -> JSON {
        var merged = JSONObject()
        for (path, bytes) in files {
            let tree: JSON
            do throws(YAMLError) { tree = try YAML.parse(bytes, source: path.string) } catch {
                throw DCSError(.denied, "kubernetes: \(error)")
            }
            let directory = path.parent
            for kind in ["cluster", "context", "user"] {
                let known = merged["\(kind)s"]?.array ?? []
                let names = Set(known.compactMap { $0["name"]?.string })
                let added = (tree["\(kind)s"]?.array ?? []).filter { !names.contains($0["name"]?.string ?? "") }
                merged["\(kind)s"] = .array(known + added.map { resolvingPaths($0, kind, in: directory) })
            }
            if merged["current-context"] == nil, let current = tree["current-context"]?.string, !current.isEmpty {
                merged["current-context"] = .string(current)
            }
        }
        return .object(merged)
    }

    /// Resolves relative paths against the directory of the file that contains them.
    private static func resolvingPaths(_ entry: JSON, _ kind: String, in directory: FilePath) -> JSON {
        guard var object = entry.object, var settings = object[kind]?.object else { return entry }
        for name in ["certificate-authority", "client-certificate", "client-key", "tokenFile"] {
            if let path = settings[name]?.string, !path.isEmpty, FilePath(path).isRelative {
                settings[name] = .string(directory.appending(path).string)
            }
        }
        object[kind] = .object(settings)
        return .object(object)
    }

    private static func entry(named name: String, ofKind kind: String, in tree: JSON) -> JSON? {
        tree["\(kind)s"]?.array?.first { $0["name"]?.string == name }?[kind]
    }

    /// Returns the API server to connect to. If `tls-server-name` is set, the server's certificate is checked against
    /// that name instead of its address.
    private static func apiServer(
        url text: String, cluster: JSON, fileName file: String
    ) throws(DCSError) -> KubernetesServer {
        let url = text.dropLast { $0 == "/" }
        guard let name = cluster["tls-server-name"]?.string, !name.isEmpty else {
            return KubernetesServer(url: String(url))
        }
        guard let mark = url.firstRange(of: "://") else {
            throw DCSError(.denied, "kubernetes: invalid server URL \"\(text)\" in kubeconfig \"\(file)\"")
        }
        let scheme = String(url[..<mark.lowerBound])
        guard
            let address = Endpoint.splitHostAndPort(
                String(url[mark.upperBound...]), defaultPort: scheme == "https" ? 443 : 80)
        else { throw DCSError(.denied, "kubernetes: invalid server URL \"\(text)\" in kubeconfig \"\(file)\"") }
        return KubernetesServer(
            url: KubernetesServer.url(scheme, name, String(address.port)), addressOverride: address.host)
    }

    private static func readTLS(
        cluster: JSON, user: JSON, fileName file: String, into tls: inout ClientTLSSettings
    ) throws(DCSError) {
        func data(_ json: JSON, _ name: String) throws(DCSError) -> [UInt8]? {
            guard let text = json["\(name)-data"]?.string else { return nil }
            guard let bytes = Base64.decode(text.filter { !$0.isWhitespace }) else {
                throw DCSError(.denied, "kubernetes: \"\(name)-data\" in kubeconfig \"\(file)\" is not valid base64")
            }
            return bytes
        }
        tls.caData = try data(cluster, "certificate-authority")
        tls.caFile = cluster["certificate-authority"]?.string.map { FilePath($0) }
        tls.verifiesServer = cluster["insecure-skip-tls-verify"]?.bool != true
        if let certificate = try data(user, "client-certificate"), let key = try data(user, "client-key") {
            tls.inlineIdentity = InlineTLSIdentity(certificate: certificate, key: key)
        } else if let certificate = user["client-certificate"]?.string, let key = user["client-key"]?.string {
            tls.identity = TLSIdentity(certificateFile: FilePath(certificate), keyFile: FilePath(key))
        }
    }
}

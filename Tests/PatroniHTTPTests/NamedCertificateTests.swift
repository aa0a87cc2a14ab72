// etcd's logins don't go together with a client certificate that has a common name.

import Glibc
import PatroniConfiguration
import PatroniHTTP
import SystemPackage
import Testing

@Suite struct NamedCertificateTests {
    @Test func `only a certificate with a common name beside a login is warned of`() throws {
        var template = Array("/tmp/patroni-named-XXXXXX".utf8CString)
        let folder = String(cString: try #require(mkdtemp(&template)))
        defer { _ = system("rm -rf '\(folder)'") }
        func warning(subject: String, login: Bool = true) throws -> String? {
            let command =
                "cd '\(folder)' && openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 2"
                + " -subj \(subject) -addext subjectAltName=DNS:localhost -keyout own.key -out own.crt 2>/dev/null"
            try #require(system(command) == 0)
            var settings = Etcd3Settings(endpoints: [])
            settings.tls.identity = TLSIdentity(
                certificateFile: FilePath("\(folder)/own.crt"), keyFile: FilePath("\(folder)/own.key"))
            if login { settings.credentials = Credentials(username: "u", password: "p") }
            return EtcdCommonNameCheck.warning(.etcd3(settings))
        }
        let found = try #require(try warning(subject: "/O=shop/CN=pg1"))
        #expect(found.contains("has the common name (CN) \"pg1\". "), "\(found)")
        #expect(try warning(subject: "/O=shop") == nil)
        #expect(try warning(subject: "/CN=pg1", login: false) == nil)
    }
}

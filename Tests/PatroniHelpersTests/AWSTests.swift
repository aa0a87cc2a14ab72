// patroni_aws: the metadata service is played, and a script takes the place of Amazon's command line, as neither is here.
// Facts: TOOL-005, TOOL-008, TOOL-009, TOOL-010, TOOL-011, TOOL-012, TOOL-013, TOOL-014, TOOL-079.

import Glibc
import Logging
import PatroniHTTP
import PatroniPlatform
import SystemPackage
import Testing

@testable import PatroniHelpers
@testable import PatroniSupport

@Suite("patroni_aws") struct AWSTests {
    private static let document = "GET /latest/dynamic/instance-identity/document"

    @Test func `the metadata service is asked with a token, and without where there is none`() async throws {
        let identity = ServerResponse.json(200, ["instanceId": "i-1", "region": "eu-central-1", "accountId": "5"])
        let server = PlayedServer(["PUT /latest/api/token": [.text(200, "abc")], Self.document: [identity]])
        let instance = try await server.run { url in try await EC2InstanceIdentity.fetch(url + "/") }
        #expect(instance == EC2InstanceIdentity(id: "i-1", region: "eu-central-1"))
        #expect(server.requests.last == Self.document + " token abc")
        #expect(
            try await PlayedServer([Self.document: [identity]]).run { try await EC2InstanceIdentity.fetch($0) }
                == instance
        )
        await #expect(throws: EC2InstanceIdentity.LookupError.self) {
            try await PlayedServer([Self.document: [.text(200, "{}")]]).run { try await EC2InstanceIdentity.fetch($0) }
        }
    }

    @Test func `instance and volumes get their tags`() async throws {
        let folder = try Folder()
        // The first question is throttled.
        let aws = try folder.script(
            "aws",
            """
            echo "$*" >> \(folder.path)/asked
            if [ ! -e \(folder.path)/throttled ]; then touch \(folder.path)/throttled; echo RequestLimitExceeded >&2; exit 254; fi
            case "$*" in *describe-volumes*) printf 'vol-1\\tvol-2\\n' ;; esac
            """)
        let tags = EC2TagWriter(
            instance: EC2InstanceIdentity(id: "i-1", region: "eu-central-1"), role: "primary", cluster: "batman",
            logger: Logger(label: "test"), awsCLIExecutable: aws)
        await tags.write()
        let asked = try FileReading.text(FilePath(folder.path + "/asked")).split(separator: "\n").map(String.init)
        let instanceTag =
            #"ec2 --region eu-central-1 create-tags --resources i-1 --tags [{"Key":"Role","Value":"primary"}]"#
        #expect(asked.count == 4)
        // Asked again after the refusal (TOOL-013).
        #expect(asked.prefix(2) == [instanceTag, instanceTag])
        #expect(asked[2].contains("describe-volumes --filters Name=attachment.instance-id,Values=i-1"))
        #expect(
            asked[3] == "ec2 --region eu-central-1 create-tags --resources vol-1 vol-2 --tags "
                + #"[{"Key":"Name","Value":"spilo_batman"},{"Key":"Role","Value":"primary"},{"Key":"Instance","Value":"i-1"}]"#
        )
    }

    @Test(arguments: [
        [], ["on_reload", "primary", "batman"], ["on_restart", "primary", "batman"], ["on_start", "primary"],
    ])
    func `other words are a mistake`(_ arguments: [String]) async {
        #expect(await HelperProgram.aws.run(arguments: arguments) == 1)
    }
}

/// A folder that goes with the test.
final class Folder {
    let path: String

    init() throws {
        var template = Array("/tmp/patroni-helpers.XXXXXX".utf8CString)
        path = String(cString: mkdtemp(&template))
    }

    deinit { try? FileTree.remove(FilePath(path)) }

    /// Writes a program and returns its path.
    func script(_ name: String, _ text: String) throws -> String {
        let file = "\(path)/\(name)"
        try AtomicFile.write(FilePath(file), "#!/bin/bash\n\(text)\n", mode: 0o755)
        return file
    }
}

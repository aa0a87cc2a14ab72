// A cluster that is registered with Debian's postgresql-common.

import PatroniPlatform
import PatroniSupport
import SystemPackage

/// A cluster for which `/etc/postgresql/VERSION/NAME/postgresql.conf` exists. Purging the package `postgresql-VERSION`
/// deletes the data directory of such a cluster, even if the data has since been upgraded or another program manages
/// the server.
package struct DebianCluster: Sendable, Equatable {
    package static let defaultRoot: FilePath = "/etc/postgresql"

    package let version: String
    package let name: String
    package let configurationDirectory: FilePath
    /// The names of the custom and extension parameters (names that contain a dot) in the cluster's postgresql.conf.
    package let customParameters: [String]

    package var configurationFile: FilePath { configurationDirectory.appending("postgresql.conf") }

    /// A Perl script that resolves the data directory with Debian's own library, as `pg_dropcluster` does.
    private static let dataDirectoryLookupScript = """
        my %settings = PgCommon::read_cluster_conf_file(@ARGV, 'postgresql.conf');
        print join "\\0", PgCommon::cluster_data_directory(@ARGV, \\%settings) // '', sort grep /[.]/, keys %settings;
        """

    /// Returns the clusters whose data directory is `dataDirectory` or contains it.
    package static func clusters(containing dataDirectory: FilePath, root: FilePath = defaultRoot) async
        -> [DebianCluster]
    {
        var found: [DebianCluster] = []
        for (version, name) in await offPool({ registeredClusters(in: root) }) {
            let result = try? await ProgramRun(
                ["perl", "-MPgCommon", "-e", dataDirectoryLookupScript, "--", version, name],
                environment: ["PG_CLUSTER_CONF_ROOT": root.string]
            ).result(by: SystemClock().now + .seconds(30))
            let fields = (result?.isSuccess == true ? result?.output ?? "" : "")
                .split(separator: "\0", omittingEmptySubsequences: false).map(String.init)
            let data = fields.first.flatMap { $0.isEmpty ? nil : $0 } ?? "/var/lib/postgresql/\(version)/\(name)"
            guard await offPool({ resolved(dataDirectory).starts(with: resolved(FilePath(data))) }) else { continue }
            found.append(
                DebianCluster(
                    version: version, name: name, configurationDirectory: root.appending(version).appending(name),
                    customParameters: Array(fields.dropFirst())))
        }
        return found
    }

    private static func resolved(_ path: FilePath) -> FilePath {
        FileReading.resolvingLinksInExistingPart(of: path).lexicallyNormalized()
    }

    private static func registeredClusters(in root: FilePath) -> [(version: String, name: String)] {
        func names(_ directory: FilePath) -> [String] {
            ((try? FileReading.entryNames(in: directory)) ?? []).sorted()
        }
        return names(root).flatMap { version in
            names(root.appending(version)).filter { name in
                names(root.appending(version).appending(name)).contains("postgresql.conf")
            }.map { (version, $0) }
        }
    }
}

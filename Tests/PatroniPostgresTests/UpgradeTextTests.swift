// What a major upgrade reads from PostgreSQL's tools, and how it compares timelines.

import PatroniClusterModel
import PatroniPlatform
import SystemPackage
import Testing

@testable import PatroniMajorUpgrade
@testable import PatroniPostgres

@Suite struct UpgradeTextTests {
    @Test func `programs of another version are looked for where packages have them`() {
        func folders(_ folder: String) -> [String] {
            PostgresBinaries(binDirectory: FilePath(folder)).candidateDirectories(of: 17, insteadOf: 15).map(\.string)
        }
        #expect(folders("/usr/lib/postgresql/15/bin").first == "/usr/lib/postgresql/17/bin")
        #expect(folders("/usr/pgsql-15/bin").first == "/usr/pgsql-17/bin")
        #expect(folders("/srv/2015/postgresql15/bin").first == "/srv/2015/postgresql17/bin")
    }

    @Test func `a server in single-user mode tells its settings and extensions`() {
        let text = """
            backend> \t 1: ?column?\t(typeid = 25, len = -1, typmod = -1, byval = f)
            \t 1: ?column? = "setting work_mem=4096"\t(typeid = 25, len = -1, typmod = -1, byval = f)
            \t 1: ?column? = "setting search_path="$user", public"\t(typeid = 25, len = -1, typmod = -1, byval = f)
            \t 1: ?column? = "extension uuid-ossp=1.1"\t(typeid = 25, len = -1, typmod = -1, byval = f)
            """
        let offer = VersionCapabilities(singleUserOutput: text)
        #expect(offer.settingDefaults == ["work_mem": "4096", "search_path": "\"$user\", public"])
        #expect(offer.extensionVersions == ["uuid-ossp": "1.1"])
        #expect(offer.changedDefaults(from: ["work_mem": "1024", "search_path": ""]) == ["work_mem 1024 → 4096"])
    }

    @Test func `the advice of pg_upgrade is extracted without the steps around it`() {
        let output = """
            Creating script to delete old cluster                         ok
            Checking for extension updates                                notice

            Your installation contains extensions that should be updated.  The file
                update_extensions.sql
            will update these extensions.

            Upgrade Complete
            ----------------
                ./delete_old_cluster.sh
            """
        #expect(
            PgUpgrade.advice(in: output) == [
                "Your installation contains extensions that should be updated.  The file update_extensions.sql "
                    + "will update these extensions."
            ])
    }

    /// Timeline 1 ended at 100, timeline 2 at 200, and timeline 4 was upgraded.
    @Test func `a returning member's fork is where its history left the upgraded one`() {
        func rows(_ ends: [(UInt32, UInt64)]) -> [TimelineHistory.Row] {
            ends.map { TimelineHistory.Row(timeline: Timeline($0), switchpoint: LSN($1), reason: "") }
        }
        func fork(_ timeline: UInt32, _ own: [(UInt32, UInt64)]) -> [UInt64]? {
            UpgradeTimeline.divergencePoint(
                of: Timeline(timeline), own: rows(own), upgraded: rows([(1, 100), (2, 200), (4, 900)])
            )
            .map { [UInt64($0.timeline.rawValue), $0.position.rawValue] }
        }
        #expect(fork(4, [(1, 100), (2, 200)]) == nil)
        #expect(fork(1, []) == [1, 100])
        #expect(fork(2, [(1, 100)]) == [2, 200])
        #expect(fork(3, [(1, 100), (2, 150)]) == [2, 150])
        #expect(fork(3, [(1, 100), (2, 200)]) == [2, 200])
        #expect(fork(2, [(1, 120)]) == [1, 100])
        #expect(fork(5, [(1, 100), (2, 200), (4, 500)]) == [4, 500])
    }

    @Test func `mount points are read with their escapes`() {
        let table = "22 1 8:1 / / rw - ext4 /dev/sda1 rw\n23 22 8:2 / /srv/my\\040data rw - xfs /dev/sda2 rw\n"
        #expect(MountTable(Array(table.utf8)).mounts.map(\.mountPoint.string) == ["/", "/srv/my data"])
    }

    @Test func `pg_upgrade's complaint is told in one line`() {
        let output = """
            Performing Consistency Checks
            -----------------------------
            Checking cluster versions                                     ok
            Checking for presence of required libraries                   fatal

            Your installation references loadable libraries that are missing from the
            new installation.  A list of problem libraries is in the file:
                /data.upgrade/data/pg_upgrade_output.d/20261224/loadable_libraries.txt
            Failure, exiting
            """
        let result = ProgramResult(termination: .exited(1), output: output, errorOutput: "")
        let text = PgUpgrade.errorSummary(result, ["could not load library \"$libdir/hstore\""])
        #expect(text.hasPrefix("Checking for presence of required libraries") && text.hasSuffix("hstore\""))
        #expect(!text.contains("cluster versions") && !text.contains("\n"))
    }
}

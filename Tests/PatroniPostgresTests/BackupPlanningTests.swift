// Backup settings, the schedule, and the recoverable ranges that follow from a repository's contents.

import PatroniClusterModel
import PatroniPostgres
import PatroniSupport
import SystemPackage
import Testing

@testable import PatroniBackup
@testable import PatroniConfiguration

@Suite("Backup settings") struct BackupSettingsTests {
    @Test(arguments: [
        "", "backups", "/", "/a\nrepo1-type=s3", "/a ", "gs://bucket", "s3://", "s3://bucket", "s3:///a?region=r",
        "s3://key:hunter2@bucket?region=r", "s3://bucket?region=r&secret=hunter2", "s3://bucket/../a?region=r",
        "s3://bucket?endpoint=http://host", "s3://bucket?region=r&region=s", "s3://bucket?region=r&uri_style=x",
    ])
    func `an invalid repository is rejected without being quoted`(_ text: String) {
        let error = #expect(throws: ConfigurationError.self) { try BackupRepository(text) }
        #expect(error?.description.contains("hunter2") == false)
    }

    @Test func `an S3 repository requires keys unless the URL selects the instance role`() throws {
        func text(_ url: String, _ environment: [String: String]) throws -> String {
            try PgBackRestConfiguration(
                repository: try BackupRepository(url), stanza: "shop",
                credentials: BackupCredentials(environment: environment), dataDirectory: "/data", workDirectory: "/work"
            ).text
        }
        let keys = ["PATRONI_BACKUP_S3_KEY": "key", "PATRONI_BACKUP_S3_SECRET": "a#b=c"]
        let other = try text("s3://bucket/a/b/?endpoint=[::1]:9000", keys)
        for line in ["path=/a/b", "s3-endpoint=::1", "storage-port=9000", "s3-uri-style=path", "s3-key-secret=a#b=c"] {
            #expect(other.contains("\nrepo1-\(line)\n"))
        }
        #expect(try text("s3://bucket?region=r", keys).contains("endpoint=s3.r.amazonaws.com\n"))
        #expect(other.contains("[global:restore]\nprocess-max=4\n"))
        #expect(try text("s3://bucket?region=r&auth=instance-role", [:]).contains("key-type=auto"))
        #expect(throws: BackupError.self) { try text("s3://bucket?region=r", [:]) }
        #expect(throws: BackupError.self) { try text("/backup", ["PATRONI_BACKUP_PASSPHRASE": "a\nb"]) }
    }

    @Test func `a wrong passphrase is reported without the undecrypted bytes`() {
        let message = "[FormatError] unable to load info file:\\nFormatError: at line 1: \u{1}\u{FFFD}"
        let error = #expect(throws: BackupError.self) {
            try StanzaInfo(output: #"[{"repo":[{"status":{"code":99,"message":"\#(message)"}}]}]"#)
        }
        #expect(error?.message.hasSuffix("unable to load info file") == true)
        #expect(error?.hint?.contains("backup.passphrase") == true)
    }

    @Test func `archiving is derived unless the operator has configured it`() throws {
        func parameters(_ backup: JSONObject, _ own: JSONObject) -> JSONObject {
            var parameters = own
            var settings = MemberBackupSettings(
                local: [:], dynamic: ["backup": .object(backup)],
                cluster: ClusterID(namespace: "", scope: "my shop", citusGroup: 2), dataDirectory: "/it's 100%"
            )
            settings.addArchiveParameters(to: &parameters)
            return parameters
        }
        let derived = parameters(["repository": "/backup"], ["archive_timeout": "5s"])
        #expect(derived["archive_mode"] == "on" && derived["archive_timeout"] == "5s")
        let command = ArchiveCommand.expand(try #require(derived["archive_command"]?.string), path: "wal", file: "")
        #expect(
            ParsedCommand(command)?.arguments == [
                "/it's 100%.pgbackrest/if-owner-of-my_shop-2.sh", "pgbackrest",
                "--config=/it's 100%.pgbackrest/pgbackrest.conf", "--stanza=my_shop-2", "archive-push", "wal",
            ])
        #expect(parameters(["repository": "/backup"], ["Archive_Command": "cp"]) == ["Archive_Command": "cp"])
        #expect(parameters(["stanza": "main"], [:]).isEmpty)
        #expect(!DynamicSettings.newErrors(in: ["backup": ["repository": "backup"]], replacing: [:]).isEmpty)
    }

    @Test(arguments: [true, false]) func `the chart's archive_command gets the owner check`(isManaged: Bool) {
        let command = "pgbackrest --stanza=main archive-push %p"
        var parameters: JSONObject = ["archive_command": .string(command)]
        var settings = MemberBackupSettings(
            local: ["backup": ["manage_stanza": .bool(isManaged)]], dynamic: ["backup": ["stanza": "main"]],
            cluster: ClusterID(namespace: "", scope: "shop"), dataDirectory: "/data")
        settings.addArchiveParameters(to: &parameters)
        let check = isManaged ? "sh /data.pgbackrest/if-owner-of-main.sh " : ""
        #expect(parameters["archive_command"] == .string(check + command))
    }

    @Test func `an owner ID is not valid in a copy of its Kubernetes object`() {
        var stored = StoredConfiguration(values: [:], version: KeyVersion(1))
        stored.objectID = "original"
        #expect(stored.backupOwnerID == nil)
        let id = BackupSettings.makeOwnerID(for: stored)
        stored.values[BackupSettings.ownerKey] = .string(id)
        #expect(stored.backupOwnerID == id && !stored.isBackupOwnerIDCopyable)
        stored.objectID = "copy"
        #expect(stored.backupOwnerID == BackupSettings.unverifiedOwnerID)
        stored.values[BackupSettings.ownerKey] = "cluster-1"
        #expect(stored.backupOwnerID == "cluster-1" && stored.isBackupOwnerIDCopyable)
    }
}

@Suite("Backup planning") struct BackupPlanningTests {
    private static let size: UInt64 = 16 << 20
    /// Timeline 2 branches off within segment 10.
    private static let lineage = WALLineage(
        timeline: Timeline(2), history: TimelineHistory(historyFile: "1\t0/A000100\tfailover\n"), segmentSize: size)

    private static func time(day: Int64, hour: Int64 = 1, minute: Int64 = 5) -> WallTime {
        WallTime(secondsSince1970: ((20000 + day) * 24 + hour) * 3600 + minute * 60)
    }

    private static func segment(_ timeline: UInt32, _ number: UInt64) -> WALSegmentName {
        WALSegmentName(Timeline(timeline), number: number, segmentSize: size)
    }

    private static func backup(
        _ type: StanzaInfo.BackupType, day: Int64, timeline: UInt32 = 1, at number: UInt64
    ) -> StanzaInfo.Backup {
        StanzaInfo.Backup(
            label: "\(day)", type: type, databaseID: 1, startTime: time(day: day), stopTime: time(day: day, minute: 9),
            startSegment: segment(timeline, number), stopSegment: segment(timeline, number), databaseSize: .zero,
            storedSize: .zero, hasPageErrors: false)
    }

    private func schedule(_ backups: StanzaInfo.Backup...) -> BackupSchedule {
        BackupSchedule(settings: BackupSettings(repository: nil, stanza: "s"), backups: backups, lineage: Self.lineage)
    }

    @Test func `a backup is due once a day, and is full once a week`() {
        var schedule = schedule(Self.backup(.full, day: 0, at: 2))
        #expect(!schedule.isDue(at: Self.time(day: 1, hour: 0, minute: 59)))
        #expect(schedule.isDue(at: Self.time(day: 1, minute: 0)))
        #expect(schedule.nextSlot(after: Self.time(day: 0)) == Self.time(day: 1, minute: 0))
        #expect(schedule.type(requested: nil, at: Self.time(day: 6)) == .diff)
        #expect(schedule.type(requested: nil, at: Self.time(day: 7, minute: 0)) == .full)
        #expect(!schedule.isOverdue(at: Self.time(day: 1, hour: 7)))
        #expect(schedule.isOverdue(at: Self.time(day: 1, hour: 8)))
        schedule.settings.intervalHours = 0
        #expect(!schedule.isDue(at: Self.time(day: 9)))
    }

    @Test func `a gap, a restore or an abandoned full backup makes a backup due immediately`() {
        let (now, first) = (Self.time(day: 0, hour: 9), Self.backup(.full, day: 0, at: 2))
        var (gap, restored) = (schedule(first), schedule(first))
        gap.hasGap = true
        #expect(gap.isDue(at: now) && gap.isOverdue(at: now) && gap.type(requested: nil, at: now) == .diff)
        restored.restoredTimeline = Timeline(2)
        for schedule in [schedule(), restored, schedule(first, Self.backup(.full, day: 0, at: 10))] {
            #expect(schedule.isDue(at: now) && schedule.type(requested: .diff, at: now) == .full)
        }
    }

    @Test func `a backup that has failed its test is replaced once, and no backup builds on it`() {
        let now = Self.time(day: 1, hour: 9)
        var differential = Self.backup(.diff, day: 1, at: 4)
        differential.references = ["0"]
        for label in ["0", "1"] {
            var schedule = schedule(Self.backup(.full, day: 0, at: 2), differential)
            schedule.restoreTests = RestoreTestRecord(failedBackups: [label])
            #expect(schedule.isDue(at: now) && schedule.type(requested: .diff, at: now) == .full)
            schedule.backups.append(Self.backup(.full, day: 2, at: 6))
            #expect(!schedule.isDue(at: now) && schedule.type(requested: .diff, at: now) == .diff)
            schedule.restoreTests?.failedBackups?.insert("2")
            #expect(!schedule.isDue(at: now) && schedule.type(requested: .diff, at: now) == .full)
        }
    }

    @Test func `a backup waits for a clone only while that clone makes progress`() {
        let start = Moment(nanoseconds: 0)
        var (tracker, replica) = (CloneProgressTracker(at: start), Member(name: "b"))
        replica.state = .creatingReplica
        let waits = [(10, 1), (20, 2), (30, 0), (34, 2), (36, 2), (37, 3)].map { minutes, percentage in
            replica.rebuild = RebuildProgress(.baseBackup, percentage: percentage)
            return tracker.isAdvancing([replica], at: start + .seconds(minutes * 60))
        }
        #expect(waits == [true, true, true, true, false, true])
    }

    @Test func `the archiver is monitored while a restore is prepared`() {
        let role = BackupRole.primary(Timeline(1))
        #expect(role.duringRestore(at: .prepare) == .restoringPrimary(Timeline(1)))
        #expect(role.duringRestore(at: .prepare).monitorsArchiver && !role.duringRestore(at: .stop).monitorsArchiver)
        #expect(role.duringRestore(at: .replicas) == role && role.duringRestore(at: nil) == role)
        #expect(BackupRole.replica.duringRestore(at: .prepare) == .suspended)
    }

    @Test func `a backup that was already running does not fulfill a request`() {
        let job = BackupJob(id: "1", request: .automatic, state: .succeeded, type: "diff")
        #expect(!job.fulfills(.automatic, startedBeforeRequest: true))
        #expect(job.fulfills(.automatic, startedBeforeRequest: false))
        #expect(job.fulfills(.ifMissing, startedBeforeRequest: true))
        #expect(!job.fulfills(.full, startedBeforeRequest: false))
    }

    @Test func `a restore to before a switchover abandons the timeline of that switchover`() {
        let history = TimelineHistory(
            historyFile: "1\t0/A000100\tswitchover\n2\t0/5000100\trestore\n3\t0/7000100\tfailover\n")
        let lineage = WALLineage(timeline: Timeline(4), history: history, segmentSize: Self.size)
        #expect([4, 5, 7, 10].map { lineage.segment($0).timeline.rawValue } == [1, 3, 4, 4])
        #expect(lineage.history.historyFileText == "1\t0/5000100\trestore\n3\t0/7000100\tfailover\n")
    }

    @Test func `a segment with two promotions is requested on three timelines`() {
        let history = TimelineHistory(historyFile: "1\t0/5000100\tfailover\n2\t0/5000900\tfailover\n")
        let lineage = WALLineage(timeline: Timeline(3), history: history, segmentSize: Self.size)
        #expect([4, 5, 6].map { lineage.timelines(inSegment: $0).map(\.rawValue) } == [[1], [1, 2, 3], [3]])
    }

    @Test func `a restore test is due after its interval, and sooner after a failure`() {
        var record = RestoreTestRecord(succeededAt: Self.time(day: 0))
        #expect(RestoreTestRecord().isDue(every: 7, at: Self.time(day: 0)))
        #expect([6, 7, 8].map { record.isDue(every: 7, at: Self.time(day: $0)) } == [false, true, true])
        #expect([7, 8].map { record.isOverdue(every: 7, at: Self.time(day: $0)) } == [false, true])
        #expect(!record.isOverdue(every: 0, at: Self.time(day: 9)))
        record.failedAt = Self.time(day: 7)
        #expect([6, 7].map { record.isDue(every: 7, at: Self.time(day: 7, hour: $0)) } == [false, true])
    }

    @Test func `a set of segments has the same members in any order of insertion`() {
        let segments = [1, 2].flatMap { timeline in
            [0, 1, 2, 4, 254, 255, 256, 257, 600].map { Self.segment(timeline, $0) }
        }
        for order in [
            segments, segments.reversed(),
            segments.sorted { "\($0)".reversed().lexicographicallyPrecedes("\($1)".reversed()) },
        ] {
            var set = WALSegmentSet()
            for segment in order + order { set.insert(segment) }
            #expect(Array(set) == segments.reversed())
            #expect(set.highest == segments.last)
            #expect(segments.allSatisfy(set.contains))
            #expect(![3, 5, 253, 258, 601].contains { set.contains(Self.segment(1, $0)) })
        }
    }

    @Test func `ranges follow the timeline and end at a missing segment`() throws {
        var info = try StanzaInfo([])
        info.databases = [StanzaInfo.Database(id: 1, systemIdentifier: "7", majorVersion: 15)]
        info.backups = [
            Self.backup(.full, day: 0, at: 2), Self.backup(.diff, day: 1, at: 4), Self.backup(.diff, day: 2, at: 6),
            Self.backup(.diff, day: 3, at: 8), Self.backup(.diff, day: 4, at: 11),
        ]
        let files = [2, 3, 4, 5, 7, 8, 9, 10, 11].map { Self.segment(1, $0) } + [10, 11].map { Self.segment(2, $0) }
        let names = files.map { "0/\($0)-abc.zst" } + ["0/\(Self.segment(1, 6)).partial-abc.zst"]
        var archive = ArchivedWAL()
        for name in names { archive.add(name) }
        let catalog = BackupCatalog(info, archive: archive, lineage: Self.lineage)
        #expect(catalog.entries.map(\.status) == [.ok, .ok, .missingWAL, .ok, .abandonedTimeline])
        #expect(catalog.ranges.map(\.lastSegment) == [Self.segment(1, 5), Self.segment(2, 11)])
        #expect(catalog.ranges.map(\.missingSegment) == [Self.segment(1, 6), nil])
    }
}

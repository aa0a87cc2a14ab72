// Checks that a cluster can continue the WAL archive of another cluster.

import PatroniClusterModel
import PatroniPlatform
import PatroniPostgres
import PatroniSupport
import SystemPackage

/// Two clusters with their own DCS can use the same timeline ID. A recovery cannot pass from the WAL of one to the other's.
struct ArchiveContinuity: Sendable {
    let stanza: MemberStanza
    let database: StanzaInfo.Database
    let archive: ArchivedWAL
    /// It must have been queried after `archive` was listed.
    let primary: PrimaryState

    /// Returns the name of an archived file that contradicts the primary's WAL or that the primary would overwrite.
    func conflictingFile() async throws(BackupError) -> String? {
        let lineage = primary.lineage
        if let newest = archive.segments.highest,
            newest.timeline > lineage.timeline
                || newest.timeline == lineage.timeline && lineage.number(of: newest) >= primary.currentSegment
        {
            return newest.description
        }
        if let timeline = try await conflictingTimeline() { return HistoryFile.path(of: timeline, in: "").fileName }
        // Promotions at the same LSN have equal history files. pgBackRest compares a file that it already has.
        guard let last = archive.segments.first(where: lineage.contains) else { return nil }
        let repair = ArchiveRepair(of: stanza, on: primary, using: stanza.pgBackRest)
        do { _ = try await repair.push(last) } catch  where error.exitStatus == PgBackRest.duplicateStatus {
            return last.description
        }
        return nil
    }

    /// Returns the segment at which the archive ends, if only a former primary can still have it. This call blocks.
    func segmentOfFormerPrimary() -> WALSegmentName? {
        let lineage = primary.lineage
        guard let last = archive.segments.first(where: lineage.contains) else { return nil }
        let next = lineage.segment(lineage.number(of: last) + 1)
        let isLocal = FileReading.exists(stanza.walDirectory.appending(next.description))
        return next.timeline < lineage.timeline && !isLocal ? next : nil
    }

    /// A history file includes those of its ancestors, so only the newest common one is compared.
    private func conflictingTimeline() async throws(BackupError) -> Timeline? {
        let lineage = primary.lineage
        if let newest = archive.historyFiles.max(), newest > lineage.timeline { return newest }
        let own = lineage.history.rows.map(\.timeline) + [lineage.timeline]
        guard let common = own.last(where: archive.historyFiles.contains) else { return nil }
        let archived = try await stanza.pgBackRest.history(of: common, in: database).withoutUnreachedTimelines
        let isEqual = lineage.history.rows.filter { $0.timeline < common }.elementsEqual(archived.rows) {
            ($0.timeline, $0.switchpoint) == ($1.timeline, $1.switchpoint)
        }
        return isEqual ? nil : common
    }
}

// Creates the `LocalDatabase`, including its components for lost-WAL recovery, major upgrades and restores.

import PatroniBackup
import PatroniMajorUpgrade
import PatroniPostgres
import PatroniWALRecovery

enum DatabaseFactory {
    @PostgresActor
    static func make(_ base: BaseComponents) -> LocalDatabase {
        let lostWAL = LostWALKeeper(base)
        return LocalDatabase(
            base, lostWAL: lostWAL, upgrader: MajorUpgrader(base, lostWAL: lostWAL), restorer: ClusterRestorer(base),
            rebuilder: ReplicaRebuilder(base))
    }
}

// Creates the `LocalDatabase`, including its components for lost-WAL recovery and major upgrades.

import PatroniMajorUpgrade
import PatroniPostgres
import PatroniWALRecovery

enum DatabaseFactory {
    @PostgresActor
    static func make(_ base: BaseComponents) -> LocalDatabase {
        let lostWAL = LostWALKeeper(base)
        return LocalDatabase(base, lostWAL: lostWAL, upgrader: MajorUpgrader(base, lostWAL: lostWAL))
    }
}

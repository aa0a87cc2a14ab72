// State that the maintenance of replication slots carries from one round to the next.

import PatroniHA

struct SlotUpkeep: Sendable {
    var unmanaged = UnmanagedSlots()
    /// Why a slot that this member should have is missing or unusable, by slot name.
    var problems: [String: String] = [:]
    /// The failures of the last round. One that persists is logged once.
    var loggedFailures: Set<String> = []
}

// Converts between PostgreSQL parameters and the values of `SynchronousStandbySettings`.

import PatroniHA

extension Parameters {
    static let standbyNamesKey = "synchronous_standby_names"
    static let standbySlotsKey = "synchronized_standby_slots"

    var synchronousValues: SynchronousStandbySettings.Values {
        get { .init(standbyNames: self[Self.standbyNamesKey], standbySlots: self[Self.standbySlotsKey]) }
        set {
            (self[Self.standbyNamesKey], self[Self.standbySlotsKey]) = (newValue.standbyNames, newValue.standbySlots)
        }
    }
}

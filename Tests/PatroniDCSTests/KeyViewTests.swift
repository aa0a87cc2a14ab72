// When the watched copy may be believed.
// Facts: DCS-076, DCS-208.

import PatroniClusterModel
import PatroniDCSCore
import PatroniPorts
import PatroniSupport
import Testing

@Suite struct KeyViewTests {
    private func key(_ value: String, _ version: Int64) -> StoredKey {
        StoredKey(value: value, version: KeyVersion(version))
    }
    private func moment(_ seconds: Double) -> Moment { Moment(nanoseconds: 0) + .seconds(seconds) }

    @Test func aCopyIsFreshForAWhileAfterAServerConfirmedIt() {
        var view = KeyCache()
        #expect(!view.isFresh(moment(0), within: .seconds(5)))
        _ = view.replace(["leader": key("a", 3)], at: 5, isNewest: false)
        // Read, but nobody watches.
        #expect(!view.isFresh(moment(0), within: .seconds(5)))
        view.markConfirmedComplete(at: moment(1))
        #expect(view.isFresh(moment(6), within: .seconds(5)))
        #expect(!view.isFresh(moment(6.1), within: .seconds(5)))
        // After a standstill old events are waiting: they prove nothing.
        _ = view.apply([KeyEvent("leader", 7, key("b", 7))])
        #expect(!view.isFresh(moment(6.1), within: .seconds(5)))
        view.markConfirmedComplete(at: moment(6))
        #expect(view.isFresh(moment(11), within: .seconds(5)))
        // An answer that took long is not the newest one.
        view.markConfirmedComplete(at: moment(2))
        #expect(view.isFresh(moment(11), within: .seconds(5)))
        view.markUnconfirmed()
        #expect(!view.isFresh(moment(11), within: .seconds(5)))
    }

    @Test func whatConcernsOthersMovesOnlyTheRevision() {
        var view = KeyCache()
        view.advance(to: 9)
        #expect(view.revision == nil)
        _ = view.replace(["leader": key("a", 3)], at: 5, isNewest: false)
        view.advance(to: 9)
        view.advance(to: 8)
        #expect(view.revision == 9)
        #expect(view.apply([KeyEvent("leader", 10, nil)]) == [.leader(nil)])
    }

    @Test func ownWritesThatHaveNotArrivedMakeItStale() {
        var view = KeyCache()
        _ = view.replace([:], at: 5, isNewest: false)
        view.markConfirmedComplete(at: moment(0))
        view.recordWrite(7)
        #expect(view.lacksOwnWrites)
        #expect(!view.isFresh(moment(0), within: .seconds(5)))
        #expect(view.apply([KeyEvent("leader", 7, key("a", 7))]) == [.leader("a")])
        #expect(view.isFresh(moment(0), within: .seconds(5)))
        #expect(view.keys["leader"]?.value == "a")
    }

    @Test func eventsThatAReadAlreadyShowedAreNotNewsAgain() {
        var view = KeyCache()
        _ = view.replace(["leader": key("a", 3)], at: 5, isNewest: false)
        // The read at 9 shows that the key went; the late events of 6 and 8 must not bring it back.
        #expect(view.replace([:], at: 9, isNewest: false) == [.leader(nil)])
        #expect(view.apply([KeyEvent("leader", 6, key("b", 6)), KeyEvent("leader", 8, nil)]).isEmpty)
        #expect(view.keys["leader"] == nil)
        #expect(
            view.apply([KeyEvent("leader", 10, key("c", 10)), KeyEvent("leader", 11, nil)]) == [
                .leader("c"), .leader(nil),
            ])
        #expect(view.revision == 11)
    }

    @Test func anOlderReadDoesNotTurnTimeBackUnlessTheMajoritySaysSo() {
        var view = KeyCache()
        _ = view.replace(["leader": key("a", 8)], at: 9, isNewest: false)
        #expect(view.replace([:], at: 4, isNewest: false).isEmpty)
        #expect(view.keys["leader"]?.value == "a")
        #expect(view.replace([:], at: 2, isNewest: true) == [.leader(nil)])
        #expect(view.revision == 2)
        #expect(!view.lacksOwnWrites)
    }

    @Test func theFirstConfigurationWakesNobody() {
        var view = KeyCache()
        _ = view.replace([:], at: 1, isNewest: false)
        #expect(view.apply([KeyEvent("config", 2, key("{}", 2))]).isEmpty)
        #expect(view.apply([KeyEvent("config", 3, key("{\"a\":1}", 3))]) == [.configurationKey])
    }
}

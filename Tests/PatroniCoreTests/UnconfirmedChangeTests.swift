// A change that nobody confirms: what is undone, when, by whom, and what others may do meanwhile.

import PatroniClusterModel
import PatroniSupport
import Testing

@Suite struct UnconfirmedChangeTests {
    private let noon = WallTime(secondsSince1970: 1_795_262_400)
    private let old: JSONObject = [
        "ttl": 30, "loop_wait": 10, "postgresql": ["parameters": ["work_mem": "4MB", "a.b": 1]],
    ]
    private let new: JSONObject = [
        "ttl": 60, "loop_wait": 10, "postgresql": ["parameters": ["work_mem": "8MB"]],
        "slots": ["x": ["type": "physical"]],
    ]

    private func change(until: WallTime? = nil) -> UnconfirmedConfigurationChange {
        UnconfirmedConfigurationChange(from: old, to: new, confirmationDeadline: until ?? noon)
    }

    @Test func `it is remembered value by value and read back from the store`() throws {
        let names = ["ttl", "postgresql.parameters.work_mem", "postgresql.parameters.a.b", "slots.x.type"]
        #expect(change().settingChanges.map(\.name) == names)
        let stored = try #require(try JSON.parse(JSON.object(change().added(to: new)).text()).object)
        #expect(UnconfirmedConfigurationChange(in: stored) == change())
        #expect(UnconfirmedConfigurationChange.removingRollbackRecord(from: stored) == new)
        #expect(UnconfirmedConfigurationChange(in: new) == nil)
    }

    @Test func `undone, all is as it was`() {
        let undoing = change().rollback(appliedTo: change().added(to: new))
        #expect(undoing.restoredConfiguration == old)
        #expect(undoing.supersededChanges.isEmpty)
    }

    @Test func `what others have changed since stays, in the same place and elsewhere`() {
        var current = change().added(to: new)
        current["ttl"] = 45
        current["loop_wait"] = 5
        current.set("1GB", at: ["postgresql", "parameters", "shared_buffers"])
        let undoing = change().rollback(appliedTo: current)
        #expect(undoing.supersededChanges.map(\.name) == ["ttl"])
        #expect(undoing.restoredConfiguration["ttl"] == 45 && undoing.restoredConfiguration["loop_wait"] == 5)
        #expect(
            undoing.restoredConfiguration["postgresql"]?["parameters"] == [
                "work_mem": "4MB", "a.b": 1, "shared_buffers": "1GB",
            ])
        #expect(undoing.summaryMessage.hasSuffix("settings that were changed again later were not rolled back: ttl"))
    }

    @Test func `whoever has gone back by hand is not contradicted`() {
        var current = change().added(to: new)
        current["ttl"] = 30
        let undoing = change().rollback(appliedTo: current)
        #expect(
            undoing.restoredConfiguration == old && undoing.supersededChanges.isEmpty
                && !undoing.revertedChanges.map(\.name).contains("ttl"))
    }

    @Test func `a null and an empty table are values`() {
        let before: JSONObject = ["a": .null, "b": [:]]
        let after: JSONObject = ["a": 1, "b": ["c": 1], "d": .null]
        let change = UnconfirmedConfigurationChange(from: before, to: after, confirmationDeadline: noon)
        #expect(
            UnconfirmedConfigurationChange(in: change.added(to: after))?.rollback(appliedTo: after)
                .restoredConfiguration == before)
    }

    @Test func `the leader goes back in time, the others later, for nobody may be able to lead`() {
        let stored = change().added(to: new)
        func step(_ seconds: Int, leads: Bool) -> UnconfirmedConfigurationChange.Step {
            UnconfirmedConfigurationChange.nextStep(
                for: stored, at: noon + .seconds(seconds), isLeader: leads, loopWait: .seconds(10))
        }
        #expect(step(-7, leads: true) == .waitForConfirmation(.seconds(7)))
        #expect(step(0, leads: true) == .rollBack(change().rollback(appliedTo: stored)))
        #expect(step(0, leads: false) == .waitForConfirmation(.seconds(25)))
        #expect(step(25, leads: false) == .rollBack(change().rollback(appliedTo: stored)))
        #expect(
            UnconfirmedConfigurationChange.nextStep(for: new, at: noon, isLeader: true, loopWait: .seconds(10))
                == .noPendingChange)
    }

    // MARK: races

    /// The store's key: a write counts only on the version that was read.
    private struct Key: Hashable {
        var values: JSONObject
        var version = 0
    }

    private enum Actor: CaseIterable {
        case leader, standby, confirming, other

        /// What it writes after having read `values`; nil: it has nothing to do.
        func write(_ values: JSONObject, at time: WallTime) -> JSONObject? {
            switch self {
            case .leader, .standby:
                guard
                    case .rollBack(let undoing) = UnconfirmedConfigurationChange.nextStep(
                        for: values, at: time, isLeader: self == .leader, loopWait: .seconds(10))
                else { return nil }
                return undoing.restoredConfiguration
            case .confirming:
                return UnconfirmedConfigurationChange(in: values).map { _ in
                    UnconfirmedConfigurationChange.removingRollbackRecord(from: values)
                }
            case .other:
                var values = values
                values["loop_wait"] = 5
                return values
            }
        }
    }

    /// Who has read what, and who is not done yet.
    private struct State: Hashable {
        var key: Key
        var read: [Actor: Key] = [:]
        var open = Set(Actor.allCases)
        /// Who has settled the change.
        var first: Actor?
    }

    /// `actor` reads, or writes what it makes of what it has read. Who was too late reads again, as agents and patronictl do.
    private func step(_ state: State, _ actor: Actor) -> State {
        var next = state
        guard let seen = next.read.removeValue(forKey: actor) else {
            next.read[actor] = state.key
            return next
        }
        guard let new = actor.write(seen.values, at: noon + .seconds(60)) else {
            next.open.remove(actor)
            return next
        }
        if seen.version != state.key.version { return next }
        next.key = Key(values: new, version: seen.version + 1)
        next.open.remove(actor)
        if actor != .other, next.first == nil { next.first = actor }
        return next
    }

    @Test func `whoever is first decides, once, and a third one's change survives every order`() {
        var waiting = [State(key: Key(values: change().added(to: new)))]
        var known = Set(waiting)
        var kept = new
        var undone = old
        kept["loop_wait"] = 5
        undone["loop_wait"] = 5
        while let state = waiting.popLast() {
            if state.open.isEmpty { #expect(state.key.values == (state.first == .confirming ? kept : undone)) }
            for actor in state.open {
                let next = step(state, actor)
                if known.insert(next).inserted { waiting.append(next) }
            }
        }
        #expect(Set(known.filter(\.open.isEmpty).map(\.first)) == [.leader, .standby, .confirming])
    }
}

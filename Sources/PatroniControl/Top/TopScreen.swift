// Renders the `top` screen as lines from the cluster state, the time and the screen size, without side effects.

import PatroniClusterModel
import PatroniDiagnostics
import PatroniSupport

struct TopScreen {
    let model: TopModel
    let now: WallTime
    let width: Int
    /// The screen height, or nil for non-interactive output that has no height limit.
    let height: Int?

    private let cluster: Assessment

    init(_ model: TopModel, now: WallTime, width: Int, height: Int?) {
        self.model = model
        self.now = now
        self.width = max(20, width)
        self.height = height
        cluster = Assessment(model.facts, namesKeys: height != nil)
    }

    /// The lines of the screen. Sections are ordered by importance, and each one is truncated from the bottom if it
    /// does not fit.
    var lines: [InkedLine] {
        var top = [heading] + verdict
        let gap: [InkedLine] = [""]
        guard let height else { return Self.all([top, gap, members(Int.max), notes, gap, panel(Int.max)], width) }
        // On a very short screen, the header has priority.
        top = Array(top.prefix(max(2, height - 4)))
        var room = height - top.count - 1
        let wanted = model.panel == .events ? 0 : min(panel(Int.max).count + 1, room * 2 / 3)
        var middle = members(max(2, room - wanted - (room > 8 ? 1 : 0)))
        if room > 8 { middle = gap + middle }
        room -= middle.count
        let notes = Array(notes.prefix(max(0, room - wanted)))
        room -= notes.count
        let below = room > 1 ? gap + panel(room - 1) : panel(room)
        let empty = [InkedLine](repeating: "", count: max(0, room - below.count))
        let body = Self.all([top, middle, notes, below, empty], width)
        return body.prefix(max(0, height - 1)) + [keys.fitted(width)]
    }

    private static func all(_ parts: [[InkedLine]], _ width: Int) -> [InkedLine] {
        parts.flatMap { $0.map { $0.fitted(width) } }
    }

    // MARK: Header

    private var heading: InkedLine {
        let clock = LocalTime.clock(now)
        let name = " \(cluster.facts.scope)"
        return InkedLine(name.padded(max(0, width - clock.columns - 1)), .strong) + InkedLine(clock, .soft)
    }

    private var verdict: [InkedLine] {
        let headline = cluster.headline(at: now)
        let (mark, bar): (String, Ink) =
            switch headline.level {
            case .good: (" ok ", .goodBar)
            case .warning: (" !  ", .warningBar)
            case .bad: (" !! ", .badBar)
            case .unknown: (" ?  ", .unknownBar)
            }
        var lines: [InkedLine] = []
        for (index, line) in headline.says.wrapped(width - 5).enumerated() {
            lines.append(InkedLine(((index == 0 ? mark : "    ") + line).padded(width), bar))
        }
        for line in headline.todo.wrapped(width - 5) { lines.append(InkedLine("    " + line, .strong)) }
        for item in headline.items {
            for (index, line) in item.wrapped(width - 7).enumerated() {
                lines.append(InkedLine((index == 0 ? "    - " : "      ") + line))
            }
        }
        return lines
    }

    private var secondsLeft: Int64? { cluster.facts.lease.map { max(0, ($0.ends - now).secondsRoundedUp) } }

    // MARK: Members

    private func members(_ room: Int) -> [InkedLine] {
        let all = cluster.members
        if all.isEmpty { return [] }
        let columns = MemberColumn.fitting(width - 1, all, cluster)
        let head = columns.map { $0.title.padded($0.width) }.joined(separator: "  ")
        var shown = all
        // The member rows have priority over the lease bar.
        let lease = room >= all.count + 2 ? leaseLine : nil
        let rows = room - 1 - (lease == nil ? 0 : 1)
        if all.count > rows {
            // The leader and the members with problems come first.
            let ill = all.filter { $0.leads || $0.trouble != nil }
            shown = Array((ill + all.filter { !$0.leads && $0.trouble == nil }).prefix(max(0, rows - 1)))
        }
        var lines = [InkedLine(" " + head, .soft)]
        for member in shown {
            lines.append(row(member, columns))
            if member.leads, let lease { lines.append(lease) }
        }
        if shown.count < all.count { lines.append(InkedLine(" and \(all.count - shown.count) more", .soft)) }
        return lines
    }

    private func row(_ member: Assessment.Member, _ columns: [MemberColumn]) -> InkedLine {
        let state: Ink = member.level == .bad ? .bad : member.level == .warning ? .warning : .good
        var line: InkedLine = " "
        for (index, column) in columns.enumerated() {
            let ink: Ink =
                switch column.kind {
                case .name: member.leads ? .strong : .plain
                case .state: state
                default: .plain
                }
            if index > 0 { line = line + "  " }
            line = line + InkedLine(column.text(member, cluster).padded(column.width), ink)
        }
        return line
    }

    private var leaseLine: InkedLine? {
        guard let leader = cluster.leader else { return nil }
        if cluster.facts.answers[leader.name]?.goesOnWithoutStore == true {
            return InkedLine("   goes on without the store, as all members agree", .warning)
        }
        guard let lease = cluster.facts.lease, let left = secondsLeft, lease.holder == leader.name else { return nil }
        let (whole, length) = (max(1, lease.ttl.wholeSeconds), max(4, min(30, width - 34)))
        let full = min(length, Int(left) * length / Int(whole))
        let bar = String(repeating: "#", count: full) + String(repeating: "-", count: length - full)
        let words = left <= 0 ? "has ended" : width < 38 ? "\(left) s left" : "\(left) s of \(whole) s left"
        return InkedLine("   lease [\(bar)] \(words)", left * 3 > whole ? .soft : .warning)
    }

    /// Notes about scheduled switchovers and restarts, and about what a failover would wait for.
    private var notes: [InkedLine] {
        var notes: [String] = []
        if let plan = ClusterPage(cluster: model.facts.cluster, settings: model.facts.settings).scheduledSwitchover {
            notes.append(
                "A switchover\(plan.to.map { " to \($0)" } ?? "") is planned for \(LocalTime.stamp(plan.at.time)).")
        }
        for member in cluster.members {
            guard let restart = member.row?.scheduledRestart, let schedule = restart["schedule"]?.string else {
                continue
            }
            notes.append("A restart of \(member.name) is planned for \(schedule).")
        }
        if let change = model.facts.cluster.configuration.flatMap({ UnconfirmedChange(in: $0.values) }) {
            notes.append("Note: \(change.described). Keep it: patronictl edit-config --confirmed")
        }
        // Omit the members' problems if an unreachable leader or DCS explains them.
        let isHeard = cluster.leader?.isSilent == false && cluster.facts.storeTrouble == nil
        for answer in cluster.facts.answers.sorted(by: { $0.key < $1.key }) where isHeard {
            guard let trouble = answer.value.why?["trouble"]?.string else { continue }
            notes.append("\(answer.key) says: \(trouble)")
        }
        let page = cluster.leader.flatMap { cluster.facts.answers[$0.name]?.why }
        if let obstacle = page?["sealed_failover"]?["obstacle"]?.string {
            notes.append("A failover waits for the lease: \(obstacle).")
        }
        return notes.flatMap { $0.wrapped(width - 2).prefix(2) }.map { InkedLine(" " + $0) }
    }

    // MARK: Bottom panel

    private func panel(_ room: Int) -> [InkedLine] {
        if room <= 0 { return [] }
        switch model.panel {
        case .events: return Array(events(room).prefix(room))
        case .help: return Array(Self.help.flatMap { wrapped($0) }.prefix(room))
        case .working(let command): return [InkedLine(" \(command)", .strong), " Waiting for the answer ..."]
        case .told(let lines, let first):
            let all = lines.flatMap { wrapped($0) }
            return Array(all.dropFirst(min(first, all.count - 1)).prefix(room))
        case .asking(let question): return ask(question, room)
        }
    }

    /// Wraps a line and keeps its indentation on every resulting line.
    private func wrapped(_ line: String) -> [InkedLine] {
        let indent = min(line.prefix { $0 == " " }.count, width / 4)
        let blanks = String(repeating: " ", count: indent + 1)
        return line.wrapped(width - indent - 2).map { InkedLine(blanks + $0) }
    }

    private func events(_ room: Int) -> [InkedLine] {
        let events = ClusterEvent.all(in: model.facts).prefix(min(room - 1, 12))
        if events.isEmpty { return [] }
        let today = LocalTime.stamp(now).prefix(10)
        return [InkedLine(" Last events", .soft)]
            + events.flatMap { event in
                let stamp = LocalTime.stamp(event.at)
                let time = stamp.hasPrefix(today) ? "\(stamp.suffix(8))" : "\(stamp.prefix(16))"
                return event.text.wrapped(width - time.count - 4).enumerated().map { index, line in
                    InkedLine(" " + (index == 0 ? time : String(repeating: " ", count: time.count)) + "  ", .soft)
                        + InkedLine(line, event.isFailure ? .warning : .plain)
                }
            }
    }

    private func ask(_ question: TopQuestion, _ room: Int) -> [InkedLine] {
        let what = question.chosen.explanation.wrapped(width - 2).map { InkedLine(" " + $0) }
        let command = "patronictl " + question.chosen.command.joined(separator: " ")
        let end =
            what + [
                InkedLine(" " + command, .soft),
                InkedLine(
                    " y  do it    Esc  leave it" + (question.choices.count > 1 ? "    up, down  choose" : ""), .strong),
            ]
        // The prompt and its keys always stay visible, so choices are dropped first.
        let count = max(1, min(question.choices.count, room - end.count - 1))
        let first = min(max(0, question.place - count + 1), question.choices.count - count)
        let choices = question.choices.indices.dropFirst(first).prefix(count).map { index in
            let isChosen = index == question.place
            return InkedLine(
                " \(isChosen ? ">" : " ") \(question.choices[index].name) ", isChosen ? .chosen : .plain)
        }
        let all = [InkedLine(" " + question.title, .strong)] + choices
        return Array(all.prefix(max(2, room - end.count))) + end.suffix(max(1, room - 2))
    }

    private var keys: InkedLine {
        switch model.panel {
        case .asking, .working: return InkedLine(" q quit", .soft)
        case .events, .help, .told: break
        }
        let isPaused = cluster.settings.isPaused
        let long =
            " s \(cluster.leader == nil ? "failover" : "switchover")  r restart  i reinit  p \(isPaused ? "resume" : "pause")  w why  ? help  q quit"
        return InkedLine(long.columns <= width ? long : " s r i p w  ? help  q quit", .soft)
    }

    private static let help = [
        "s  another leader: a planned switchover, or a failover when no member leads",
        "r  restart PostgreSQL on a member",
        "i  delete a replica's data and copy them anew",
        "p  maintenance mode on and off: hands off while you work",
        "w  why the leader changed last, or why no member leads (up and down move the text)",
        "q  quit",
        "",
        "Each asks first and says what will happen. The lease says how long the leader may go on when it can't renew its key;"
            + " it is filled up again each loop_wait.",
    ]
}

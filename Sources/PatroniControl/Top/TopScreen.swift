// Renders the `top` screen as lines of text. The result depends only on the cluster state, the time and the screen
// size.

import PatroniAssessment
import PatroniClusterModel
import PatroniDiagnostics
import PatroniSupport

struct TopScreen {
    let model: TopScreenState
    let now: WallTime
    let width: Int
    /// The screen height, or nil for non-interactive output that has no height limit.
    let height: Int?

    private let assessment: Assessment

    init(_ model: TopScreenState, now: WallTime, width: Int, height: Int?) {
        self.model = model
        self.now = now
        self.width = max(20, width)
        self.height = height
        assessment = Assessment(model.facts, showsHotkeys: height != nil)
    }

    /// The lines of the screen. Sections are ordered by importance, and each one is truncated from the bottom if it
    /// does not fit.
    var lines: [StyledLine] {
        var top = [clusterNameAndClockLine] + statusHeadlineLines
        let gap: [StyledLine] = [""]
        guard let height else {
            return Self.joinedLines(
                [
                    top, gap, memberTableLines(maximumHeight: Int.max), noteLines, gap,
                    bottomPanelLines(maximumHeight: Int.max),
                ], truncatedTo: width)
        }
        // On a very short screen, the header has priority.
        top = Array(top.prefix(max(2, height - 4)))
        var room = height - top.count - 1
        let desired =
            model.bottomPanel == .events ? 0 : min(bottomPanelLines(maximumHeight: Int.max).count + 1, room * 2 / 3)
        var middle = memberTableLines(maximumHeight: max(2, room - desired - (room > 8 ? 1 : 0)))
        if room > 8 { middle = gap + middle }
        room -= middle.count
        let notes = Array(noteLines.prefix(max(0, room - desired)))
        room -= notes.count
        let below = room > 1 ? gap + bottomPanelLines(maximumHeight: room - 1) : bottomPanelLines(maximumHeight: room)
        let empty = [StyledLine](repeating: "", count: max(0, room - below.count))
        let body = Self.joinedLines([top, middle, notes, below, empty], truncatedTo: width)
        return body.prefix(max(0, height - 1)) + [hotkeyLine.truncated(width)]
    }

    private static func joinedLines(_ parts: [[StyledLine]], truncatedTo width: Int) -> [StyledLine] {
        parts.flatMap { $0.map { $0.truncated(width) } }
    }

    // MARK: Header

    private var clusterNameAndClockLine: StyledLine {
        let clock = LocalTime.timeOfDay(now)
        let name = " \(assessment.facts.scope)"
        return StyledLine(name.padded(max(0, width - clock.displayWidth - 1)), .strong) + StyledLine(clock, .dim)
    }

    private var statusHeadlineLines: [StyledLine] {
        let headline = assessment.headline(at: now)
        let (mark, bar): (String, TextStyle) =
            switch headline.level {
            case .good: (" ok ", .goodStatusBar)
            case .warning: (" !  ", .warningStatusBar)
            case .bad: (" !! ", .badStatusBar)
            case .unknown: (" ?  ", .unknownStatusBar)
            }
        var lines: [StyledLine] = []
        for (index, line) in headline.message.wrapped(width - 5).enumerated() {
            lines.append(StyledLine(((index == 0 ? mark : "    ") + line).padded(width), bar))
        }
        for line in headline.advice.wrapped(width - 5) { lines.append(StyledLine("    " + line, .strong)) }
        for item in headline.details {
            for (index, line) in item.wrapped(width - 7).enumerated() {
                lines.append(StyledLine((index == 0 ? "    - " : "      ") + line))
            }
        }
        return lines
    }

    private var leaseSecondsLeft: Int64? {
        assessment.facts.lease.map { max(0, ($0.expiresAt - now).secondsRoundedUp) }
    }

    // MARK: Members

    private func memberTableLines(maximumHeight room: Int) -> [StyledLine] {
        let all = assessment.members
        if all.isEmpty { return [] }
        let columns = MemberColumn.columns(fittingWidth: width - 1, members: all, assessment: assessment)
        let head = columns.map { $0.title.padded($0.width) }.joined(separator: "  ")
        var shown = all
        // Show the lease progress bar only if all member rows also fit.
        let lease = room >= all.count + 2 ? leaseProgressBarLine : nil
        let rows = room - 1 - (lease == nil ? 0 : 1)
        if all.count > rows {
            // The leader and the members with problems come first.
            let important = all.filter { $0.isLeader || $0.problem != nil }
            shown = Array((important + all.filter { !$0.isLeader && $0.problem == nil }).prefix(max(0, rows - 1)))
        }
        var lines = [StyledLine(" " + head, .dim)]
        for member in shown {
            lines.append(memberLine(for: member, columns: columns))
            if member.isLeader, let lease { lines.append(lease) }
        }
        if shown.count < all.count { lines.append(StyledLine(" and \(all.count - shown.count) more", .dim)) }
        return lines
    }

    private func memberLine(for member: Assessment.Member, columns: [MemberColumn]) -> StyledLine {
        let state: TextStyle = member.severity == .bad ? .bad : member.severity == .warning ? .warning : .good
        var line: StyledLine = " "
        for (index, column) in columns.enumerated() {
            let ink: TextStyle =
                switch column.kind {
                case .name: member.isLeader ? .strong : .plain
                case .state: state
                default: .plain
                }
            if index > 0 { line = line + "  " }
            line = line + StyledLine(column.cellText(for: member, in: assessment).padded(column.width), ink)
        }
        return line
    }

    private var leaseProgressBarLine: StyledLine? {
        guard let leader = assessment.leader else { return nil }
        if assessment.facts.responses[leader.name]?.isFailsafeActive == true {
            return StyledLine("   failsafe mode: running without the DCS", .warning)
        }
        guard let lease = assessment.facts.lease, let left = leaseSecondsLeft, lease.holder == leader.name else {
            return nil
        }
        let (whole, length) = (max(1, lease.ttl.wholeSeconds), max(4, min(30, width - 34)))
        let full = min(length, Int(left) * length / Int(whole))
        let bar = String(repeating: "#", count: full) + String(repeating: "-", count: length - full)
        let words = left <= 0 ? "expired" : width < 38 ? "\(left) s left" : "\(left) s of \(whole) s left"
        return StyledLine("   lease [\(bar)] \(words)", left * 3 > whole ? .dim : .warning)
    }

    /// Notes about scheduled switchovers and restarts, and about why a failover would have to wait for the leader lock
    /// to expire.
    private var noteLines: [StyledLine] {
        var notes: [String] = []
        if let plan = ClusterOverview(cluster: model.facts.cluster, settings: model.facts.settings).scheduledSwitchover
        {
            notes.append(
                """
                A switchover\(plan.to.map { " to \($0)" } ?? "") is scheduled for \
                \(LocalTime.timestamp(plan.at.time)).
                """
            )
        }
        for member in assessment.members {
            guard let restart = member.overviewRow?.scheduledRestart, let schedule = restart["schedule"]?.string else {
                continue
            }
            notes.append("A restart of \(member.name) is scheduled for \(schedule).")
        }
        if let change = model.facts.cluster.configuration.flatMap({ UnconfirmedConfigurationChange(in: $0.values) }) {
            notes.append("Note: \(change.summary). To keep the change, run \"patronictl edit-config --confirmed\".")
        }
        // Omit the members' problems if an unreachable leader or DCS explains them.
        let isLeaderReachable = assessment.leader?.isUnreachable == false && assessment.facts.dcsError == nil
        for answer in assessment.facts.responses.sorted(by: { $0.key < $1.key }) where isLeaderReachable {
            guard let trouble = answer.value.diagnosis?.problem?.text else { continue }
            notes.append("\(answer.key) reports: \(trouble)")
        }
        let diagnosis = assessment.leader.flatMap { assessment.facts.responses[$0.name]?.diagnosis }
        if let obstacle = diagnosis?.sealedFailoverObstacle {
            notes.append(
                "If the leader fails, the failover will have to wait until the leader lock expires: \(obstacle).")
        }
        return notes.flatMap { $0.wrapped(width - 2).prefix(2) }.map { StyledLine(" " + $0) }
    }

    // MARK: Bottom panel

    private func bottomPanelLines(maximumHeight room: Int) -> [StyledLine] {
        if room <= 0 { return [] }
        switch model.bottomPanel {
        case .events: return Array(eventLines(maximumHeight: room).prefix(room))
        case .help: return Array(Self.helpLines.flatMap { wrapped($0) }.prefix(room))
        case .commandRunning(let command): return [StyledLine(" \(command)", .strong), " Waiting for the result ..."]
        case .commandOutput(let lines, let first):
            let all = lines.flatMap { wrapped($0) }
            return Array(all.dropFirst(min(first, all.count - 1)).prefix(room))
        case .prompt(let question): return promptLines(question, maximumHeight: room)
        }
    }

    /// Wraps a line and keeps its indentation on every resulting line.
    private func wrapped(_ line: String) -> [StyledLine] {
        let indent = min(line.prefix { $0 == " " }.count, width / 4)
        let blanks = String(repeating: " ", count: indent + 1)
        return line.wrapped(width - indent - 2).map { StyledLine(blanks + $0) }
    }

    private func eventLines(maximumHeight room: Int) -> [StyledLine] {
        let events = ClusterEvent.all(in: model.facts).prefix(min(room - 1, 12))
        if events.isEmpty { return [] }
        let today = LocalTime.timestamp(now).prefix(10)
        return [StyledLine(" Recent events", .dim)]
            + events.flatMap { event in
                let stamp = LocalTime.timestamp(event.at)
                let time = stamp.hasPrefix(today) ? "\(stamp.suffix(8))" : "\(stamp.prefix(16))"
                return event.text.wrapped(width - time.count - 4).enumerated().map { index, line in
                    StyledLine(" " + (index == 0 ? time : String(repeating: " ", count: time.count)) + "  ", .dim)
                        + StyledLine(line, event.isFailure ? .warning : .plain)
                }
            }
    }

    private func promptLines(_ question: TopPrompt, maximumHeight room: Int) -> [StyledLine] {
        let what = question.selectedChoice.explanation.wrapped(width - 2).map { StyledLine(" " + $0) }
        let command = "patronictl " + question.selectedChoice.patronictlArguments.joined(separator: " ")
        let end =
            what + [
                StyledLine(" " + command, .dim),
                StyledLine(
                    " y  confirm    Esc  cancel" + (question.choices.count > 1 ? "    up/down  select" : ""), .strong),
            ]
        // If space is short, show fewer choices so that the prompt's title and key hints stay visible.
        let count = max(1, min(question.choices.count, room - end.count - 1))
        let first = min(max(0, question.selectedIndex - count + 1), question.choices.count - count)
        let choices = question.choices.indices.dropFirst(first).prefix(count).map { index in
            let isChosen = index == question.selectedIndex
            return StyledLine(
                " \(isChosen ? ">" : " ") \(question.choices[index].name) ", isChosen ? .selected : .plain)
        }
        let all = [StyledLine(" " + question.title, .strong)] + choices
        return Array(all.prefix(max(2, room - end.count))) + end.suffix(max(1, room - 2))
    }

    private var hotkeyLine: StyledLine {
        switch model.bottomPanel {
        case .prompt, .commandRunning: return StyledLine(" q quit", .dim)
        case .events, .help, .commandOutput: break
        }
        let isPaused = assessment.settings.isPaused
        let long =
            """
             s \(assessment.leader == nil ? "failover" : "switchover")  r restart  i reinit  p \
            \(isPaused ? "resume" : "pause")  w why  ? help  q quit
            """
        return StyledLine(long.displayWidth <= width ? long : " s r i p w  ? help  q quit", .dim)
    }

    private static let helpLines = [
        "s  switch over, or fail over if the cluster has no leader",
        "r  restart PostgreSQL on a member",
        "i  reinitialize a replica (deletes its data)",
        "p  turn maintenance mode on or off (pause or resume automatic failover)",
        "w  explain the last leader change, or why there is no leader (up/down to scroll)",
        "q  quit",
        "",
        "Every change requires confirmation. The bar labeled \"lease\" shows the time until the leader lock expires."
            + " The leader renews the lock every loop_wait seconds.",
    ]
}

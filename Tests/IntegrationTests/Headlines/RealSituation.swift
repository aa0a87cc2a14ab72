// A row of docs/dev/status-messages.md on real servers: its setup, and the output of `top`, `ready`, `why` and the page.

import PatroniSupport
import TestSupport
import Testing

struct RealSituation: Sendable, CustomTestStringConvertible {
    enum View: String, Sendable, CaseIterable { case top, ready, why, page }

    var section: String
    var row: String
    /// What these servers say in other words than the row; `…` stands for anything.
    var words: [String: String]
    /// The number of the member on whose machine `patronictl` runs, and whose page is read.
    var observer: Int
    var views: [View]
    let make: @Sendable (Stage) async throws -> Void

    var testDescription: String { "\(section): \(row)" }

    init(
        _ section: String, _ row: String, _ words: [String: String] = [:], from observer: Int = 2,
        views: [View] = View.allCases, _ make: @escaping @Sendable (Stage) async throws -> Void
    ) {
        (self.section, self.row, self.words, self.observer, self.views) = (section, row, words, observer, views)
        self.make = make
    }

    static let all = working + blocked + leaderInTrouble + leaderless + withoutStore + replicas

    /// Those whose row has the words in `PATRONI_SITUATION`; without that all.
    static let chosen = all.filter { situation in
        Lab.variable("PATRONI_SITUATION").map { situation.testDescription.contains($0) } ?? true
    }

    /// A few that are made quickly, one for each kind of answer: these run with the ordinary tests.
    static let quick = all.filter { situation in
        [
            "default_transaction_read_only is on", "remote_apply with WAL replay paused on both standbys",
            "DCS outage, before the leader lock expires",
        ].contains(situation.row)
    }
}

extension Stage {
    /// Brings a healthy cluster there, and waits until each view says what the row says.
    func play(_ situation: RealSituation) async throws {
        let rows = try await HeadlineRow.all()
        let found = rows.first { $0.section == situation.section && $0.situation == situation.row }
        let row = try #require(found, "docs/dev/status-messages.md has no such row").changed(by: situation.words)
        try await situation.make(self)
        let observer = cluster.members[situation.observer - 1]
        try await withThrowingTaskGroup(of: Void.self) { group in
            for view in situation.views {
                group.addTask {
                    _ = try await eventually(
                        "\(view) of \(observer.name): \(row.says) \(row.todo)", within: .seconds(25)
                    ) {
                        let said = try await self.ask(view, at: observer)
                        if try Self.agree(said, row, in: view) { return true }
                        let headline = (try? JSON.parse(said.output))?["headline"]?.text() ?? said.output
                        throw Missing(what: "agreement: \(headline.prefix(900))\(said.errors.prefix(300))")
                    }
                }
            }
            try await group.waitForAll()
        }
        try await compareWithClient(row)
    }

    private func ask(_ view: RealSituation.View, at member: TestMember) async throws -> CommandResult {
        guard view == .page else {
            return try await member.control(view == .why ? "why -f json" : view.rawValue, with: cluster.lab.ours)
        }
        return try await Shell.run(
            "curl -sN -m 9 http://127.0.0.1:\(member.restPort)/dashboard/events | grep -m 1 '^data: ' | cut -c 7-")
    }

    private static func agree(_ said: CommandResult, _ row: HeadlineRow, in view: RealSituation.View) throws -> Bool {
        switch view {
        case .top:
            return HeadlineRow.agrees(said.output, with: "\(row.says) \(row.todo.joined(separator: "…"))")
        case .why, .page:
            guard let headline = try JSON.parse(said.output)["headline"], headline["level"]?.string == row.level else {
                return false
            }
            let items = (headline["items"]?.array ?? []).compactMap(\.string)
            // The page counts the seconds itself.
            let left = headline["waits_for_lease"] == true ? ", in 0 s at the latest." : ""
            let told = ["\(headline["says"]?.string ?? "") \(headline["todo"]?.string ?? "")\(left)"] + items
            return HeadlineRow.agrees(
                told.joined(separator: " "), with: "\(row.says) \(row.todo.joined(separator: "…"))")
        case .ready:
            switch row.level {
            case "bad": return [1, 3].contains(said.status) && HeadlineRow.agrees(said.output, with: row.says)
            case "unknown": return [1, 3].contains(said.status) && HeadlineRow.agrees(said.output, with: row.says)
            default: return [0, 1, 3].contains(said.status)
            }
        }
    }

    /// Whatever is said of writes has to be true for an ordinary client.
    private func compareWithClient(_ row: HeadlineRow) async throws {
        if ["status unknown", "might be unavailable", "read-only standby", "No members of", "not receiving WAL"]
            .contains(
                where: row.says.contains)
        {
            return
        }
        let isPromised = ["Writes OK.", "is still accepting writes", "reports that it is the primary"].contains(
            where: row.says.contains)
        let ports = cluster.members.map { String($0.postgresPort) }.joined(separator: ",")
        let address = "host=127.0.0.1,127.0.0.1,127.0.0.1 port=\(ports) user=app password=secret-s dbname=postgres"
        let write = try await Shell.run(
            "\(cluster.lab.postgresPrograms)/psql -XAtq -c 'INSERT INTO orders DEFAULT VALUES' "
                + "'\(address) connect_timeout=2 target_session_attrs=read-write'", seconds: 7)
        #expect(write.succeeded == isPromised, "\(row.says)\n\(write)")
    }
}

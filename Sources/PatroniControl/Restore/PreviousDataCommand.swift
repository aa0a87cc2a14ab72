// `patronictl restore --list-previous` and `--delete-previous`.

import PatroniClusterModel

struct PreviousDataCommand {
    private let members: [Member]
    private let restores: [ClusterRestore.Switch]
    private let session: ControlSession

    init(_ view: ClusterView, member: String?, _ session: ControlSession) throws(ControlError) {
        members = view.cluster.members.filter { member == nil || $0.name.text == member }
        restores = view.cluster.currentRestore?.switches ?? []
        self.session = session
        if members.isEmpty {
            throw .failed(member.map { "\"\($0)\" is not a member of the cluster" } ?? "the cluster has no members")
        }
    }

    func list() async throws(ControlError) {
        if try await printReports(.listPreviousData) == 0 {
            return session.terminal.printLine("No previous data was found.")
        }
        for restore in restores {
            session.terminal.printLine(
                """
                Timeline \(restore.previousTimeline) has the data until \(LocalTime.timestamp(restore.time)), when the \
                cluster was restored to \(restore.request).
                """)
        }
    }

    func delete(skipsPrompt: Bool) async throws(ControlError) {
        guard try await printReports(.listPreviousData) > 0 else {
            return session.terminal.printLine("No previous data was found.")
        }
        if !skipsPrompt {
            try await session.terminal.requireConfirmation(
                "An undo requires these directories. Are you sure you want to delete them?", else: "Aborted deletion")
        }
        _ = try await printReports(.deletePreviousData)
    }

    /// Returns the number of directories. Throws if a member has reported an error.
    private func printReports(_ action: MemberRestoreRequest.Action) async throws(ControlError) -> Int {
        let reports = await session.requestReports(MemberRestoreRequest(action), from: members)
        for (name, report) in reports { report.printLines(of: name.text, on: session.terminal) }
        if reports.contains(where: { $0.report.firstBlockingProblem != nil }) { throw .exitWithoutMessage(1) }
        return reports.reduce(0) { $0 + $1.report.findings.count }
    }
}

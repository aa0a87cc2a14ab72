// Whether writes succeed: tried at most every few seconds, however many clients ask.

import PatroniDiagnostics
import PatroniPlatform
import PatroniPorts
import PatroniSupport

/// A trial costs a connection, and a write a few bytes of WAL, which an idle cluster would otherwise not archive. So each kind
/// of trial is cached on its own: `.looking` never triggers a write.
actor WriteReports {
    /// How long a report is cached. Short, because an operator who has just fixed something asks again at once.
    private static let lifetime: Duration = .seconds(2)

    private let backend: any APIBackend
    private let time: any TimeSource
    private var last: [WriteTrialKind: (at: Moment, report: WriteReport?)] = [:]
    private var questions: [WriteTrialKind: Task<WriteReport?, Never>] = [:]

    init(_ backend: any APIBackend, time: any TimeSource) {
        self.backend = backend
        self.time = time
    }

    /// Nil: this member is not a primary.
    func newest(_ kind: WriteTrialKind = .writing) async -> WriteReport? {
        if let last = last[kind], time.now - last.at < Self.lifetime { return last.report }
        if let question = questions[kind] { return await question.value }
        let task = Task { [backend] in await backend.tryWriting(kind) }
        questions[kind] = task
        let report = await task.value
        last[kind] = (time.now, report)
        questions[kind] = nil
        return report
    }
}

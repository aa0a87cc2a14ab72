// Runs part of a job in a separate task.

/// A part of a job that runs in a task of its own, so that it can be cancelled independently of the job.
package struct JobSubtask: Sendable {
    private let task: Task<JobFailure?, Never>

    package init(_ work: @escaping @Sendable () async throws(JobFailure) -> Void) {
        task = Task { () -> JobFailure? in
            do throws(JobFailure) { try await work() } catch { return error }
            return nil
        }
    }

    package func cancel() { task.cancel() }

    /// Waits for the work to finish. If the calling task is cancelled, `forwards` decides whether the work is cancelled
    /// too.
    package func waitUntilFinished(forwardingCancellation forwards: @Sendable () -> Bool = { false })
        async throws(JobFailure)
    {
        let failure = await withTaskCancellationHandler {
            await task.value
        } onCancel: {
            if forwards() { task.cancel() }
        }
        if let failure { throw failure }
    }
}

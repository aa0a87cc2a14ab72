// The long job that runs beside the turns, and the short work beside them.

import PatroniHA
import PatroniPlatform
import PatroniSupport

/// One job at a time. The rules learn of its end at the beginning of a turn, so an ended job stays until then.
struct JobRunner: Sendable {
    private(set) var current: JobUnderway?
    private var task: Task<Void, Never>?
    private var permission = Permission()
    /// How many jobs have begun. A job's number tells it from a later one, so that a job that was given up can't end another.
    private(set) var count = 0
    /// Jobs that have ended since the last turn began.
    private var ended: [Ended] = []
    /// The outcome of the running job, for the caller that began it.
    private var ending = PendingAnswer<JobOutcome>()
    /// An operator has requested the current job.
    private(set) var isRequested = false

    struct Ended: Sendable {
        var job: Job
        var outcome: JobOutcome
    }

    struct Order: Sendable {
        var number: Int
        var permission: Permission
        var ending: PendingAnswer<JobOutcome>
    }

    // MARK: the long job

    /// Nil while another job is under way, or has ended and the rules don't know it yet.
    mutating func begin(_ job: Job, at now: Moment) -> Order? {
        guard current == nil else { return nil }
        current = JobUnderway(job: job, since: now)
        count += 1
        isRequested = false
        (permission, ending) = (Permission(), PendingAnswer())
        return Order(number: count, permission: permission, ending: ending)
    }

    mutating func runs(in task: Task<Void, Never>) { self.task = task }

    mutating func markRequested() { isRequested = true }

    /// What the job does can't be undone any more.
    mutating func isPastReturn() { current?.isPastReturn = true }

    func isRunning(_ number: Int) -> Bool { number == count && task != nil }

    /// Returns where the caller that began the job waits for its outcome.
    mutating func end(with outcome: JobOutcome) -> PendingAnswer<JobOutcome> {
        if let job = current?.job { ended.append(Ended(job: job, outcome: outcome)) }
        task = nil
        return ending
    }

    /// The jobs of whose end the rules have not heard. From here on another job can begin.
    mutating func takeEnded() -> [Ended] {
        if !ended.isEmpty { current = nil }
        defer { ended = [] }
        return ended
    }

    var lastOutcome: JobOutcome? { ended.last?.outcome }

    /// Until when the running job may make a primary, or keep one.
    func limitPrimary(until end: Moment?) { permission.limitPrimary(until: end) }

    /// From now on the job has no further effect. A demotion is never called off; cancelling can only make it faster. Nil when
    /// no job is running.
    func callOff() -> (job: Job, number: Int, task: Task<Void, Never>)? {
        guard let task, let job = current?.job else { return nil }
        if !job.isDemotion { permission.callOff() }
        task.cancel()
        return (job, count, task)
    }

    // MARK: short work

    /// Of each kind one at a time, however many turns there are meanwhile.
    enum ShortWork: Sendable {
        case slots, checkpoint, reminder, upstreamQuestion, electionReport, writeTrial, groups
        case syncProof, successors, serverQuestion, orderToServer, endOfPromotion, leaseNote, losses, statistics
    }

    private var shortWork: Set<ShortWork> = []

    func isUnderway(_ work: ShortWork) -> Bool { shortWork.contains(work) }

    /// False when work of that kind is still under way.
    mutating func begin(_ work: ShortWork) -> Bool { shortWork.insert(work).inserted }

    mutating func end(_ work: ShortWork) { shortWork.remove(work) }
}

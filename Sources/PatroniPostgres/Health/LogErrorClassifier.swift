// Maps a logged error to a problem.

import PatroniClusterModel
import PatroniDiagnostics
import PatroniSupport

/// Decides which logged errors are problems of the cluster. An application's own errors are not.
struct LogErrorClassifier: Sendable {
    let member: MemberName
    var replicationUser: String?
    /// A replica rejects writes by design.
    var reportsReadOnly = true

    /// Problems are public and part of `patronictl report`, so they quote only allowed text. This call can block.
    func problem(in logged: ServerLogText.Message) -> ClusterProblem? {
        var message = logged
        let allowed = logged.allowedText
        message.severity = MessageAllowlist.severity(logged.severity) ?? logged.severity
        message.text = allowed ?? logged.text
        let quotable = allowed ?? ServerLogText.omittedText
        if message.isSystemError {
            return problem(
                .serverError, about: message.isCorruption ? LogErrorMonitor.corruptionSubject : nil, quotable,
                message.isCorruption ? ServerChecks.corruptionAdvice : "See its log for the details.")
        }
        guard message.isLoginRejection || message.isReadOnlyError && reportsReadOnly else { return nil }
        let isReplication =
            message.text.contains("replication connection")
            || replicationUser.map { logged.text.contains("\"\($0)\"") } == true
        return problem(
            .clientsRejected, about: isReplication ? ClusterProblem.replicationLoginSubject : nil,
            logged.passwordFailure ?? quotable, "Check whether that client is an application.")
    }

    private func problem(_ code: ProblemCode, about subject: String?, _ text: String, _ advice: String)
        -> ClusterProblem
    {
        let quoted = Redaction.redactText(text).escapedForDisplay
        return ClusterProblem(
            code, on: member, about: subject,
            message: "PostgreSQL on \(member) has logged in the last minute: \(quoted)".withFullStop, advice: advice)
    }
}

// The errors that end a command, and their exit codes (CTL-012).

/// Why a command stopped.
enum ControlError: Error, Hashable, Sendable {
    /// The command failed. It prints `Error: …` and exits with 1.
    case failed(String)
    /// The operator cancelled a prompt. The command prints `Aborted!` and exits with 1.
    case abortedAtPrompt
    /// The command line is invalid. The command exits with 2.
    case invalidUsage(String)
    /// The command exits with the given code and prints no error message, because it has already printed its result.
    case exitWithoutMessage(Int32)

    /// Returns the exit code. `failure` is the code to use for a failed or aborted command.
    func exitCode(failure: Int32) -> Int32 {
        switch self {
        case .failed, .abortedAtPrompt: failure
        case .exitWithoutMessage(let code): code
        case .invalidUsage: 2
        }
    }

    /// The message to print, or nil if everything has already been printed.
    var message: String? {
        switch self {
        case .exitWithoutMessage: nil
        case .failed(let text), .invalidUsage(let text): "Error: \(text)"
        case .abortedAtPrompt: "Aborted!"
        }
    }
}

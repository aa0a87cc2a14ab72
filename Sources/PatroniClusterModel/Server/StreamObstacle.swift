// Why a standby gets no WAL from its upstream.

/// In the words of the upstream, or of libpq when that could not be reached.
package enum StreamObstacle: Sendable, Hashable, Codable, CustomStringConvertible {
    /// The obstacle may pass, or an operator can remove it: a wrong password, a missing slot, no server there.
    case refused(String)
    /// The upstream has removed the WAL that this standby needs next.
    case logRemoved(String)

    private enum CodingKeys: String, CodingKey { case refused, logRemoved }

    package var description: String {
        switch self {
        case .refused(let why): why
        case .logRemoved(let why): "\(why); only a new copy helps \(CopyAdvice.mark)"
        }
    }
}

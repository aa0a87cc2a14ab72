// The error for saved state that cannot be parsed.

/// Malformed state is distinct from missing state: a member that ignored it could win an election and lose commits.
package struct MalformedStateError: Error, Hashable {}

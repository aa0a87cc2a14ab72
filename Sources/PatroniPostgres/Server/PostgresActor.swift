// The isolation domain of all components that manage the local PostgreSQL server.

/// Serializes the components of ``LocalDatabase``.
///
/// The components share one actor so that a call from one component to another never suspends. Code between two suspension points
/// is therefore atomic across components: for example, an observation cannot see a new postmaster together with the configuration
/// state of the previous one.
///
/// A component must declare its conformance to a port in a separate, empty extension. If the conformance is part of the type's
/// declaration, Swift infers the port's isolation for the witnesses, and they run on the caller's executor instead of this actor.
@globalActor
package actor PostgresActor {
    package static let shared = PostgresActor()
}

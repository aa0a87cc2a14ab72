// The session that the periodic write probes share.

import PatroniSupport

actor WriteProbeSession {
    let inspector: ServerInspector
    private var loginState: String?

    init(_ inspector: ServerInspector) { self.inspector = inspector }

    /// Closes the connection unless the previous call had the same `loginState`, and returns whether it did.
    func closeIfChanged(loginState: String?) async -> Bool {
        if exchange(&self.loginState, with: loginState) == loginState { return false }
        await inspector.close()
        return true
    }
}

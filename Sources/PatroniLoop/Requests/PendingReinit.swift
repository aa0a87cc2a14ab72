// An operator's reinitialization whose response depends on the checks of its job.

import PatroniClusterModel
import PatroniPorts

final class PendingReinit {
    let request: ReinitRequest
    private var caller: CheckedContinuation<ReinitRefusal?, Never>?

    init(_ request: ReinitRequest, caller: CheckedContinuation<ReinitRefusal?, Never>) {
        (self.request, self.caller) = (request, caller)
    }

    /// Reports that the reinitialization has started.
    func accept() { caller.take()?.resume(returning: nil) }

    /// Has no effect after ``accept()``.
    func refuse(_ refusal: ReinitRefusal) { caller.take()?.resume(returning: refusal) }
}

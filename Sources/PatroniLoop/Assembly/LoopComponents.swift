// Creates the components of the HA loop and connects them.

import PatroniConfiguration

/// The components of the HA loop, grouped in layers from the bottom up. A component receives only the components that
/// were created before it, so the dependencies cannot form a cycle. No component receives a whole layer or the
/// `LoopComponents` value.
struct LoopComponents {
    let state: StateLayer
    let status: StatusLayer
    let leadership: LeadershipLayer
    let services: ServiceLayer
    let operations: OperationLayer
    let cycle: CycleLayer
    let control: ControlLayer

    init(ports: AgentPorts, configuration: LayeredConfiguration, wakeUp: WakeUpSignal) {
        state = StateLayer(ports: ports, configuration: configuration, wakeUp: wakeUp)
        status = StatusLayer(ports: ports, state: state)
        leadership = LeadershipLayer(ports: ports, state: state, status: status)
        services = ServiceLayer(ports: ports, state: state, status: status, leadership: leadership)
        operations = OperationLayer(
            ports: ports, state: state, status: status, leadership: leadership, services: services)
        cycle = CycleLayer(
            ports: ports, state: state, status: status, leadership: leadership, services: services,
            operations: operations)
        control = ControlLayer(
            ports: ports, state: state, status: status, leadership: leadership, services: services,
            operations: operations)
    }
}

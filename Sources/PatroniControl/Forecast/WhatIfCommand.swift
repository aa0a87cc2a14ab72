// The `what-if` command, which forecasts an event by applying the members' rules to the current cluster. Patroni has no
// such command.

import ArgumentParser
import PatroniClusterModel
import PatroniConfiguration
import PatroniDiagnostics
import PatroniSupport

struct WhatIfCommand: ControlCommand {
    static let configuration = CommandConfiguration(
        commandName: "what-if", abstract: "Tell who would lead, and what it would cost, if something happened",
        discussion: "Events:\n" + WhatIfArguments.usage)

    @ParentCommand var patronictl: Patronictl
    @Argument(help: "The event, with the cluster's name in front of it if need be: alpha dies")
    var event: [String]
    @OptionGroup var group: GroupOption
    @Option(name: [.customLong("format"), .customShort("f")], help: "Output format")
    var format = OutputFormat.pretty

    mutating func validate() throws {
        guard WhatIfArguments(event) == nil else { return }
        throw ValidationError("'\(event.joined(separator: " "))' is none of these events:\n\(WhatIfArguments.usage)")
    }

    func execute(_ session: ControlSession) async throws(ControlError) {
        guard let words = WhatIfArguments(event) else { throw .invalidUsage("there is no such event") }
        let live = try await session.fetchLiveCluster(
            scope: try session.resolveScope(words.scope), group: session.resolveCitusGroup(group))
        switch words.query {
        case .event(let event):
            try requireNamedMemberExists(for: event, in: live.cluster)
            let answer = WhatIfResult(event, live)
            session.show(answer.lines, answer.json, format)
        case .applyConfigurationFile(let file):
            let preview = try previewConfigurationFile(file, on: live)
            session.show(preview.lines, preview.json, format)
        }
    }

    private func requireNamedMemberExists(for event: WhatIf, in cluster: Cluster) throws(ControlError) {
        switch event {
        case .hostFailure(let name), .networkPartition(let name), .switchover(to: let name?):
            if cluster.hasMember(name) { return }
            let names = cluster.members.map(\.name.text).joined(separator: ", ")
            throw .failed("\(name) is not a member of the cluster; its members are: \(names)")
        case .dcsOutage, .switchover(to: nil): return
        }
    }

    private func previewConfigurationFile(_ file: String, on live: LiveCluster) throws(ControlError)
        -> ConfigurationChangePreview
    {
        let old = live.cluster.configuration?.values ?? [:]
        let new = try ConfigurationEdit.merge(EditConfigCommand.readFileOrStandardInput(file), source: file, into: old)
        let problems = DynamicSettings.newErrors(in: new, replacing: old)
        if !problems.isEmpty {
            throw .failed("no member would take this configuration:\n" + problems.joined(separator: "\n"))
        }
        return ConfigurationChangePreview(live, from: old, to: new)
    }
}

/// The result of `what-if` for one event. `forecast` assumes that unreachable members are down. A second forecast is
/// included if the outcome would differ with those members running.
struct WhatIfResult: Sendable {
    var forecast: Forecast
    var unreachableMembers: [MemberName]
    /// The forecast assuming that the unreachable members are running as recorded in the DCS. Nil if its outcome is the
    /// same as that of `forecast`.
    var forecastIfAllReachable: Forecast?

    init(_ event: WhatIf, _ live: LiveCluster) {
        forecast = live.forecast(event)
        unreachableMembers = live.unreachableMembers
        let other = unreachableMembers.isEmpty ? forecast : live.assumingAllReachable.forecast(event)
        let isSame =
            other.possibleNextLeaders == forecast.possibleNextLeaders && other.writes == forecast.writes
            && other.loss == forecast.loss
        forecastIfAllReachable = isSame ? nil : other
    }

    private var unreachableNames: String { unreachableMembers.map(\.text).joined(separator: ", ") }

    var lines: [String] {
        guard let forecastIfAllReachable else {
            return forecast.lines
                + (unreachableMembers.isEmpty
                    ? [] : ["\(unreachableNames) can't be asked, which makes no difference here."])
        }
        return ["\(unreachableNames) can't be asked, and it depends on that.", "If dead:"]
            + forecast.lines.map { "  \($0)" }
            + ["If alive:"] + forecastIfAllReachable.lines.map { "  \($0)" }
    }

    var json: JSONObject {
        var out = forecast.json
        out["silent"] = .array(unreachableMembers.map { .string($0.text) })
        out["if_they_live"] = forecastIfAllReachable.map { .object($0.json) }
        return out
    }
}

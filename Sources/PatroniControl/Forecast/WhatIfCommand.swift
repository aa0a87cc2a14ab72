// The `what-if` command, which forecasts an event by applying the members' rules to the current cluster. Patroni has no
// such command.

import ArgumentParser
import PatroniAssessment
import PatroniClusterModel
import PatroniConfiguration
import PatroniDiagnostics
import PatroniSupport

struct WhatIfCommand: ControlCommand {
    static let configuration = CommandConfiguration(
        commandName: "what-if", abstract: "Predict the leader, downtime and data loss after a failure or change",
        discussion: "Events:\n" + WhatIfArguments.usage)

    @ParentCommand var patronictl: Patronictl
    @Argument(help: "The event to simulate, such as \"pg1 dies\", optionally preceded by the cluster name")
    var event: [String]
    @OptionGroup var group: GroupOption
    @Option(name: [.customLong("format"), .customShort("f")], help: "Output format")
    var format = OutputFormat.pretty

    mutating func validate() throws {
        guard WhatIfArguments(event) == nil else { return }
        throw ValidationError(
            "unrecognized event \"\(event.joined(separator: " "))\", expected one of:\n\(WhatIfArguments.usage)")
    }

    func execute(_ session: ControlSession) async throws(ControlError) {
        guard var words = WhatIfArguments(event) else { throw .invalidUsage("unrecognized event") }
        // "site pg1 dies" can also refer to a member of a cluster that is named "site".
        if case .event(.siteFailure(let site)) = words.query, words.scope == nil,
            [nil, "site"].contains(session.configuration.scope)
        {
            (words.scope, words.query) = ("site", .event(.hostFailure(MemberName(site.text))))
        }
        let (scope, group) = (try session.resolveScope(words.scope), session.resolveCitusGroup(group))
        var live = try await session.fetchLiveCluster(scope: scope, group: group)
        switch words.query {
        case .event(let event):
            if let error = live.dcsWriteError {
                throw .failed(
                    """
                    cannot make a forecast, because the leader could not write to the DCS: \(error.withoutControlCharactersKeepingLines)
                    HINT: A failover or a switchover requires such writes. Run "patronictl why".
                    """)
            }
            switch event {
            case .siteFailure, .hostFailure:
                live.dcsVoters = try await session.fetchDCSVoters(scope: scope, group: group)
            case .networkPartition, .dcsOutage, .switchover: break
            }
            try requireSubjectExists(of: event, in: live)
            var answer = WhatIfResult(event, live)
            let warnings =
                await handoverWarnings(of: answer.forecast, in: live, session).map(\.message)
                + [live.cluster.caveatAboutPatroniMembers].compactMap(\.self)
            answer.forecast.remarks += warnings
            answer.forecastIfAllReachable?.remarks += warnings
            session.show(answer.lines, answer.json, format)
        case .applyConfigurationFile(let file):
            let preview = try previewConfigurationFile(file, on: live)
            session.show(preview.lines, preview.json, format)
        }
    }

    /// Returns what clients would lose with each member that the event can make the leader.
    private func handoverWarnings(of forecast: Forecast, in live: LiveCluster, _ session: ControlSession) async
        -> [Finding]
    {
        var candidates: [MemberName?] = forecast.possibleNextLeaders.filter { $0 != live.leader }
        if case .switchover(let candidate) = forecast.event {
            candidates = [candidate]
        } else if live.unreachableMembers.contains(where: { $0 == live.leader }) {
            return []
        }
        var warnings: [Finding] = []
        for candidate in candidates {
            let request = FailoverRequest(leader: live.leader, candidate: candidate)
            warnings += await session.handoverWarnings(for: request, in: live.cluster, live.settings)
        }
        return warnings
    }

    private func requireSubjectExists(of event: WhatIf, in live: LiveCluster) throws(ControlError) {
        let cluster = live.cluster
        switch event {
        case .hostFailure(let name), .networkPartition(let name), .switchover(to: let name?):
            if cluster.hasMember(name) { return }
            let names = cluster.members.map(\.name.text).joined(separator: ", ")
            throw .failed("member \"\(name)\" does not exist in the cluster (members: \(names))")
        case .siteFailure(let site):
            if live.sites.contains(site) { return }
            let names = live.sites.isEmpty ? "none" : live.sites.map(\.text).joined(separator: ", ")
            throw .failed("site \"\(site)\" does not exist in the cluster (sites: \(names))")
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
            throw .failed("invalid configuration:\n" + problems.joined(separator: "\n"))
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
                    ? [] : ["Unreachable members: \(unreachableNames). This does not affect the forecast."])
        }
        var lines = ["Unreachable members: \(unreachableNames). The forecast depends on their state."]
        lines += ["If they are down:"] + forecast.lines.map { "  \($0)" }
        lines += ["If they are running:"] + forecastIfAllReachable.lines.map { "  \($0)" }
        return lines
    }

    var json: JSONObject {
        var out = forecast.json
        out["silent"] = .array(unreachableMembers.map { .string($0.text) })
        out["if_they_live"] = forecastIfAllReachable.map { .object($0.json) }
        return out
    }
}

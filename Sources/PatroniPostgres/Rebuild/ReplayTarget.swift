// The position that a replica has to reach before its rebuild from a backup is complete. All functions block.

import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import SystemPackage

/// It is stored in the data directory, so that the rebuild continues after a restart of the agent.
package struct ReplayTarget: Sendable, Hashable {
    /// Where the replay of the backup begins.
    let start: LSN
    /// The leader's position at the start of the rebuild.
    package let end: LSN
    package let timeline: Timeline

    package init(from start: LSN, to end: LSN, on timeline: Timeline) {
        (self.start, self.end, self.timeline) = (start, end, timeline)
    }

    init?(storedIn data: FilePath) {
        guard let json = try? JSON.parse(FileReading.text(AgentFile.replayTarget.path(in: data))),
            let start = json["start"]?.string.flatMap({ LSN($0) }), let end = json["end"]?.string.flatMap({ LSN($0) }),
            let timeline = json["timeline"]?.int.flatMap(Timeline.init(number:))
        else { return nil }
        self.init(from: start, to: end, on: timeline)
    }

    func write(in data: FilePath) throws(FileError) {
        let json: JSON = [
            "start": .string(start.description), "end": .string(end.description),
            "timeline": .int(Int64(timeline.rawValue)),
        ]
        try AtomicFile.write(
            AgentFile.replayTarget.path(in: data), json.text() + "\n", mode: GroupAccess.fileMode(in: data))
    }

    /// A failover can end the timeline before the target. A delayed replica only has to receive the WAL.
    func isReached(in observation: ServerObservation) -> Bool {
        if case .initialized(let control) = observation.directory,
            control.checkpoint ?? .zero >= end || control.timeline ?? timeline > timeline
        {
            return true
        }
        guard let server = observation.status.running else { return false }
        guard let standby = server.standby else { return true }
        let position =
            observation.diagnosticConditions.recoveryMinApplyDelay == nil ? standby.replayed : standby.position
        let fork = server.timeline ?? timeline > timeline ? observation.timelineOrigin?.switchpoint : nil
        return position >= min(end, fork ?? end)
    }
}

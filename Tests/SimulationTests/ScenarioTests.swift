// The stories that operators ask about. A change of a rule shows here as a difference to be read.
//
// `UPDATE_SCENARIOS=1 make only TESTS=ScenarioTests` writes the answers anew.

import Glibc
import PatroniPlatform
import SystemPackage
import TestSupport
import Testing

@testable import PatroniSimulation

@Suite("Scenarios", .fewAtATime) struct ScenarioTests {
    private static let folder = FilePath(#filePath).parent.appending("Scenarios").string

    static let files = ((try? FileReading.entryNames(in: FilePath(folder))) ?? []).filter { $0.hasSuffix(".txt") }
        .sorted()

    @Test func `twenty questions are answered`() { #expect(Self.files.count >= 20) }

    @Test(arguments: files) func told(file: String) async throws {
        let path = Self.folder + "/" + file
        let text = try FileReading.text(FilePath(path))
        let scenario = try Scenario(text)
        let told = await withCheckedContinuation { continuation in
            let code = DedicatedThread.start(name: "scenario", stackBytes: 16 << 20) {
                continuation.resume(returning: scenario.runAndRender())
            }
            precondition(code == 0, "no thread for a scenario")
        }
        if getenv("UPDATE_SCENARIOS") != nil { return try AtomicFile.write(FilePath(path), told, mode: 0o644) }
        #expect(told == text, "\(scenario.operatorQuestion): the answer has changed; read it, then UPDATE_SCENARIOS=1")
    }
}

// The line protocol that carries decoded transactions from the decoder process through the REST API to patronictl.

import PatroniSupport

/// One line of the stream of lost transactions. A stream that does not finish with ``end`` was interrupted.
package enum LostTransactionStreamEvent: Sendable, Hashable {
    /// Statements that a session must execute before it replays transactions.
    case sessionSetup([String])
    /// The statements of this transaction follow as separate events.
    case begin(LostTransaction)
    /// One SQL statement of the current transaction. Tabs mark where to break lines for display. The text contains no
    /// other control characters.
    case statement(String)
    case commit
    /// Some of the lost changes are missing from the stream, for the given reason.
    case missingChanges(String)
    /// The decoder is still working.
    case keepAlive
    case end

    /// The event encoded as one line of the stream, without the line feed. A statement is sent as plain text, a
    /// keep-alive as an empty line, and any other event as a JSON object.
    package var line: String {
        switch self {
        case .sessionSetup(let statements): JSON.object(["setup": .array(statements.map(JSON.string))]).text()
        case .begin(let transaction): JSON.object(["begin": .object(transaction.jsonWithoutStatements)]).text()
        case .statement(let text): text
        case .commit: #"{"commit":true}"#
        case .missingChanges(let reason): JSON.object(["gap": .string(reason)]).text()
        case .keepAlive: ""
        case .end: #"{"end":true}"#
        }
    }

    /// Returns nil for a line that this version does not understand.
    init?(line: [UInt8]) {
        guard line.first == UInt8(ascii: "{") else {
            self = line.isEmpty ? .keepAlive : .statement(String(decoding: line, as: UTF8.self))
            return
        }
        guard let (name, value) = (try? JSON.parse(line))?.object?.pairs.first else { return nil }
        switch (name, value) {
        case ("setup", .array(let statements)): self = .sessionSetup(statements.compactMap(\.string))
        case ("begin", _):
            guard let transaction = LostTransaction(json: value) else { return nil }
            self = .begin(transaction)
        case ("commit", _): self = .commit
        case ("gap", .string(let reason)): self = .missingChanges(reason)
        case ("end", _): self = .end
        default: return nil
        }
    }
}

/// Splits a byte stream into events. An unterminated last line is never returned.
package struct LostTransactionStreamParser {
    private var unterminatedLine: [UInt8] = []
    /// Whether a line could not be parsed. No further events are returned after that.
    package private(set) var hasFailed = false

    package init() {}

    package mutating func parse(_ bytes: [UInt8]) -> [LostTransactionStreamEvent] {
        var events: [LostTransactionStreamEvent] = []
        var start = 0
        while !hasFailed, let end = Self.indexOfLineFeed(in: bytes, from: start) {
            unterminatedLine += bytes[start..<end]
            if let event = LostTransactionStreamEvent(line: unterminatedLine) {
                events.append(event)
            } else {
                hasFailed = true
            }
            (unterminatedLine, start) = ([], end + 1)
        }
        if !hasFailed { unterminatedLine += bytes[start...] }
        return events
    }

    private static func indexOfLineFeed(in bytes: [UInt8], from start: Int) -> Int? {
        var index = start
        while index < bytes.count, bytes[index] != 0x0A { index += 1 }
        return index < bytes.count ? index : nil
    }
}

// Helpers for comparing stored files with what this version writes.

import FoundationEssentials
import PatroniSupport

extension JSON {
    /// Returns the paths of all values that `other` lacks or has changed. `other` is allowed to have additional keys.
    func paths(missingFrom other: JSON?, below path: String = "") -> [String] {
        switch (self, other) {
        case (.object(let old), .object(let new)?):
            old.pairs.flatMap { $0.value.paths(missingFrom: new[$0.key], below: "\(path).\($0.key)") }
        case (.array(let old), .array(let new)?) where old.count == new.count:
            zip(old, new).flatMap { $0.paths(missingFrom: $1, below: "\(path)[]") }
        default: self == other ? [] : [path]
        }
    }
}

/// A temporary directory that is removed together with this object.
final class ScratchDirectory: Sendable {
    let path = "\(FileManager.default.temporaryDirectory.path)/compatibility-\(UUID())"

    init() throws { try FileManager.default.createDirectory(atPath: path, withIntermediateDirectories: true) }

    deinit { try? FileManager.default.removeItem(atPath: path) }

    func write(_ text: String, to name: String) throws {
        let url = URL(filePath: "\(path)/\(name)")
        try FileManager.default.createDirectory(at: url.deletingLastPathComponent(), withIntermediateDirectories: true)
        try Data(text.utf8).write(to: url)
    }

    /// Stores `text` as the file `name`, passes the result of `read` to `write`, and returns the new contents. The file is
    /// removed in between, so that a `write` without effect is an error.
    func rewrite<Value>(
        _ text: String, as name: String, read: () throws -> Value, write: (Value) throws -> Void
    ) throws -> String {
        try self.write(text, to: name)
        let value = try read()
        let url = URL(filePath: "\(path)/\(name)")
        try FileManager.default.removeItem(at: url)
        try write(value)
        return String(decoding: try Data(contentsOf: url), as: UTF8.self)
    }
}

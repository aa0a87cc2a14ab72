// Helpers for `FilePath` that swift-system lacks: the parent directory, the file name and appending a suffix.

import SystemPackage

extension FilePath {
    /// The directory that contains the last component. Unlike `removingLastComponent()`, this is `.` for a bare name, so the
    /// result can always be opened.
    package var parent: FilePath {
        let parent = removingLastComponent()
        return parent.isEmpty ? "." : parent
    }

    /// The last component, or an empty string if the path has no components.
    package var fileName: String { lastComponent?.string ?? "" }

    /// Returns this path with `suffix` appended to its file name.
    package func appendingSuffix(_ suffix: String) -> FilePath { FilePath(string + suffix) }
}

// The path operations that this product needs in addition to those of swift-system.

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

    /// Returns the path of a sibling, whose name is the last component followed by `suffix`.
    package func appendingSuffix(_ suffix: String) -> FilePath { FilePath(string + suffix) }
}

// Configuration errors, worded for the person who wrote the file.

/// An invalid configuration. Each problem is one line that gives the key, the value and the allowed values.
package struct ConfigurationError: Error, Hashable, Sendable, CustomStringConvertible {
    package let problems: [String]

    package init(_ problems: [String]) { self.problems = problems }
    package init(_ problem: String) { problems = [problem] }

    package var description: String { problems.joined(separator: "\n") }
}

// Quotes text for a shell.

import PatroniSupport

extension String {
    /// The text as one shell word, in which no character is special.
    var quotedForShell: String { "'" + escaping(["'": "'\\''"]) + "'" }
}

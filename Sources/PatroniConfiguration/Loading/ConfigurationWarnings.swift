// Warns at startup about configuration values that are valid but prevent a member from working. Without the warning,
// the only symptom would be a rejected login or a member that is missing from the cluster.

import PatroniSupport

/// Warnings for the agent's log and for `patroni preflight`, one line each.
package enum ConfigurationWarnings {
    /// Returns the warnings about `tree`, which is the local configuration including environment variables.
    package static func warnings(inLocal tree: JSONObject) -> [String] {
        let tree = LegacyConfigurationSyntax.convertedToCurrentSyntax(tree)
        return [slashInMemberNameWarning(in: tree)].compactMap(\.self) + secretWithNewlineWarnings(in: tree)
            + PasteArtifacts.warnings(in: .object(tree))
    }

    /// Warns if the member name contains a slash. The name in a member's DCS key ends at the first slash, so other
    /// members would never see this member.
    private static func slashInMemberNameWarning(in tree: JSONObject) -> String? {
        guard let name = tree.value("name")?.pythonText, name.contains("/") else { return nil }
        let better = name.split(separator: "/").joined(separator: "-")
        return
            "name is '\(name)': no member sees one with a slash in its name, so it is never listed and never leads."
            + " Call it \(better.isEmpty ? "something else" : better)"
    }

    /// Warns about passwords and tokens that end in a newline. Files and `echo` often add a trailing newline, which
    /// then becomes part of the secret.
    private static func secretWithNewlineWarnings(in tree: JSONObject) -> [String] {
        Schema.localSettings.compactMap { setting in
            guard setting.path.hasSuffix("password") || setting.path.hasSuffix("token"),
                tree.value(setting.path)?.string?.last?.isNewline == true
            else { return nil }
            return
                "\(setting.path) ends in a line break, which counts as a part of it: logins with it will probably be refused."
                + " Leave it out (in YAML >- and |- do, in a shell echo -n)"
        }
    }
}

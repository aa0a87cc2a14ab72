// Allowed values with which a member can't do its work. They are named at the start, because later only a refusal or a silence shows.

import PatroniSupport

/// Warnings for the agent's log and for `patroni preflight`, one line each.
package enum Hindrances {
    /// `tree`: the member's file with its variables.
    package static func inFile(_ tree: JSONObject) -> [String] {
        let tree = LegacyForms.rewritten(tree)
        return [name(in: tree)].compactMap(\.self) + secrets(in: tree) + CopiedText.complaints(in: .object(tree))
    }

    /// A member's key ends at the next slash, so the others never see such a member.
    private static func name(in tree: JSONObject) -> String? {
        guard let name = tree.value("name")?.pythonText, name.contains("/") else { return nil }
        let better = name.split(separator: "/").joined(separator: "-")
        return
            "name is '\(name)': no member sees one with a slash in its name, so it is never listed and never leads."
            + " Call it \(better.isEmpty ? "something else" : better)"
    }

    /// Files and `echo` end texts with a line break, which then belongs to the secret.
    private static func secrets(in tree: JSONObject) -> [String] {
        Schema.local.compactMap { setting in
            guard setting.path.hasSuffix("password") || setting.path.hasSuffix("token"),
                tree.value(setting.path)?.string?.last?.isNewline == true
            else { return nil }
            return
                "\(setting.path) ends in a line break, which counts as a part of it: logins with it will probably be refused."
                + " Leave it out (in YAML >- and |- do, in a shell echo -n)"
        }
    }
}

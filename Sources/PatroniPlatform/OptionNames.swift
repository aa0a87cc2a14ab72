// Accepts `--option=` with an empty value, which ArgumentParser treats as a missing value.

import PatroniSupport

/// The names of all command-line options that take a value, including those of subcommands.
package struct OptionNames: Sendable {
    /// The option names, including their leading dashes.
    package let namesTakingValue: Set<String>

    /// `helpDump` is the result of ArgumentParser's `_dumpHelp()`.
    package init(helpDump: String) {
        namesTakingValue = (try? JSON.parse(helpDump))?["command"].map(Self.names) ?? []
    }

    /// Replaces each `--option=` with `--option` followed by an empty argument. `helpDump` is evaluated only if some
    /// argument looks like `--option=`.
    package static func separatingEmptyValues(_ arguments: [String], helpDump: @autoclosure () -> String) -> [String] {
        guard arguments.contains(where: { nameOfOptionWithEmptyValue($0) != nil }) else { return arguments }
        let options = OptionNames(helpDump: helpDump()).namesTakingValue
        var result: [String] = []
        var isValue = false
        for (index, argument) in arguments.enumerated() {
            if argument == "--" { return result + arguments[index...] }
            if !isValue, let name = nameOfOptionWithEmptyValue(argument), options.contains(name) {
                result += [name, ""]
            } else {
                result.append(argument)
            }
            isValue = !isValue && options.contains(argument)
        }
        return result
    }

    private static func nameOfOptionWithEmptyValue(_ argument: String) -> String? {
        argument.hasPrefix("-") && argument.hasSuffix("=") ? String(argument.dropLast()) : nil
    }

    private static func names(in command: JSON) -> Set<String> {
        var found: Set<String> = []
        for argument in command["arguments"]?.array ?? [] where argument["kind"]?.string == "option" {
            for name in argument["names"]?.array ?? [] {
                let word = name["name"]?.string ?? ""
                found.insert(name["kind"]?.string == "short" ? "-\(word)" : "--\(word)")
            }
        }
        for subcommand in command["subcommands"]?.array ?? [] { found.formUnion(names(in: subcommand)) }
        return found
    }
}

// Supports combined short options and attached values as Patroni's patronictl does, such as `-tW`, `-fjson` and
// `-c/etc/patroni.yml`.

import ArgumentParser
import PatroniPlatform

/// Splits combined short options before ArgumentParser parses them. Otherwise ArgumentParser would treat every letter
/// as a possible global option, for example the `c` in `-rreplica` as `-c`.
enum ShortOptionSplitter {
    static func splitArguments(_ arguments: [String]) -> [String] {
        OptionNames.separatingEmptyValues(
            splittingAndExpandingShortOptions(arguments), helpDump: Patronictl._dumpHelp())
    }

    private static func splittingAndExpandingShortOptions(_ arguments: [String]) -> [String] {
        let isShared = arguments.contains { ambiguousShortOptionsByCommand[$0] != nil }
        guard isShared || arguments.contains(where: isCombinedShortOption) else { return arguments }
        let optionsWithValue = OptionNames(helpDump: Patronictl._dumpHelp()).namesTakingValue
        return expandingAmbiguousShortOptions(splittingCombinedOptions(arguments, optionsWithValue), optionsWithValue)
    }

    /// For each subcommand, maps the short options that clash with a global option to their long names. The short forms
    /// are replaced before parsing, because ArgumentParser would read them as global options.
    private static let ambiguousShortOptionsByCommand: [String: [String: String]] = [
        "query": ["-c": "--command", "-d": "--dbname"]
    ]

    private static func expandingAmbiguousShortOptions(_ arguments: [String], _ optionsWithValue: Set<String>)
        -> [String]
    {
        var letters: [String: String]?
        var isValue = false
        return arguments.map { argument in
            defer { isValue = optionsWithValue.contains(argument) && !isValue }
            if isValue { return argument }
            guard let letters else {
                if argument.first != "-" { letters = ambiguousShortOptionsByCommand[argument] ?? [:] }
                return argument
            }
            let letter = String(argument.prefix(2))
            guard argument.count == 2 || argument.dropFirst(2).first == "=", let name = letters[letter] else {
                return argument
            }
            return name + argument.dropFirst(2)
        }
    }

    private static func splittingCombinedOptions(_ arguments: [String], _ optionsWithValue: Set<String>) -> [String] {
        var result: [String] = []
        for (index, argument) in arguments.enumerated() {
            if argument == "--" { return result + arguments[index...] }
            // The argument after an option that takes a value is that value, even if it looks like an option.
            if isCombinedShortOption(argument), index == 0 || !optionsWithValue.contains(arguments[index - 1]) {
                result += splitCombinedOption(argument, optionsWithValue: optionsWithValue)
            } else {
                result.append(argument)
            }
        }
        return result
    }

    /// Whether the argument is a single dash followed by more than one character.
    private static func isCombinedShortOption(_ argument: String) -> Bool {
        let letters = argument.dropFirst()
        return argument.hasPrefix("-") && letters.count > 1 && letters.first?.isLetter == true
            && letters.dropFirst().first != "="
    }

    private static func splitCombinedOption(_ argument: String, optionsWithValue: Set<String>) -> [String] {
        var result: [String] = []
        var rest = argument.dropFirst()
        while let letter = rest.popFirst() {
            let name = "-\(letter)"
            if optionsWithValue.contains(name), !rest.isEmpty { return result + ["\(name)=\(rest)"] }
            result.append(name)
        }
        return result
    }
}

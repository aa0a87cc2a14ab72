// Short options as Patroni's patronictl takes them: joined to each other and to their value (`-tW`, `-fjson`,
// `-c/etc/patroni.yml`).

import ArgumentParser
import PatroniPlatform

/// Separates joined letters before ArgumentParser sees them: it would look for the program's own options among a command's
/// letters, and find `-c` in `-rreplica`.
enum ShortOptions {
    static func separated(_ arguments: [String]) -> [String] {
        OptionNames.separatingEmptyValues(separatingLetters(arguments), helpDump: Patronictl._dumpHelp())
    }

    private static func separatingLetters(_ arguments: [String]) -> [String] {
        let isShared = arguments.contains { sharedLetters[$0] != nil }
        guard isShared || arguments.contains(where: isJoined) else { return arguments }
        let valued = OptionNames(helpDump: Patronictl._dumpHelp()).withValue
        return named(apart(arguments, valued), valued)
    }

    /// Letters that both the program and a command have, with the command's long names for them. ArgumentParser would give them
    /// to the program.
    private static let sharedLetters: [String: [String: String]] = ["query": ["-c": "--command", "-d": "--dbname"]]

    private static func named(_ arguments: [String], _ valued: Set<String>) -> [String] {
        var letters: [String: String]?
        var isValue = false
        return arguments.map { argument in
            defer { isValue = valued.contains(argument) && !isValue }
            if isValue { return argument }
            guard let letters else {
                if argument.first != "-" { letters = sharedLetters[argument] ?? [:] }
                return argument
            }
            let letter = String(argument.prefix(2))
            guard argument.count == 2 || argument.dropFirst(2).first == "=", let name = letters[letter] else {
                return argument
            }
            return name + argument.dropFirst(2)
        }
    }

    private static func apart(_ arguments: [String], _ valued: Set<String>) -> [String] {
        var result: [String] = []
        for (index, argument) in arguments.enumerated() {
            if argument == "--" { return result + arguments[index...] }
            // The word behind such an option is its value, even if it looks like an option.
            if isJoined(argument), index == 0 || !valued.contains(arguments[index - 1]) {
                result += separated(argument, valued)
            } else {
                result.append(argument)
            }
        }
        return result
    }

    /// One dash and more than one letter.
    private static func isJoined(_ argument: String) -> Bool {
        let letters = argument.dropFirst()
        return argument.hasPrefix("-") && letters.count > 1 && letters.first?.isLetter == true
            && letters.dropFirst().first != "="
    }

    private static func separated(_ argument: String, _ valued: Set<String>) -> [String] {
        var result: [String] = []
        var rest = argument.dropFirst()
        while let letter = rest.popFirst() {
            let name = "-\(letter)"
            if valued.contains(name), !rest.isEmpty { return result + ["\(name)=\(rest)"] }
            result.append(name)
        }
        return result
    }
}

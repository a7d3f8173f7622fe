// The default name of a command. ArgumentParser names every command at each start with `String(describing:)`, which
// searches all protocol conformances of the program for each type. That took more than half of the start-up time.

import ArgumentParser

extension ParsableCommand {
    /// The configured name, or else the type's name in lower case with hyphens between its words.
    static var _commandName: String {
        configuration.commandName
            ?? "\(Self.self)".reduce(into: "") { name, letter in
                if letter.isUppercase, !name.isEmpty { name += "-" }
                name += letter.lowercased()
            }
    }
}

// Commands are `hsmcluster NOUNS VERB`. This translates the spellings of earlier releases, which no help text shows,
// and suggests a command for a wrong word. ArgumentParser's own aliases appear in the help, and with a default
// subcommand it blames an option instead of the word.

import ArgumentParser

enum CommandSpelling {
    /// A word is replaced only where it is no command and its replacement is one.
    private static let formerWords: [String: [String]] = [
        "access": ["accounts"], "backup": ["backups"], "campaign": ["campaigns"], "ceremony": ["ceremonies"],
        "controlplane": ["control-plane"], "keystore": ["key-stores"], "keystores": ["key-stores"],
        "masterkey": ["master-keys"], "masterkeys": ["master-keys"], "changes": ["bulk-change"],
        "tickets": ["bulk-ticket"],
        "create": ["generate", "save", "add"], "declare": ["add"], "define": ["add"], "register": ["add"],
        "passwd": ["set-password"],
    ]
    /// Elsewhere `delete` is only suggested, so that a guess removes nothing.
    private static let formerCommands = [["partitions", "delete"]: "remove"]
    private static let formerOptions = ["--algorithm": "--type", "--master": "--master-key"]

    /// These are only suggested, because some cannot be undone.
    private static let synonyms: [[String]] = [
        ["add", "create", "new", "generate", "save", "start", "init"],
        ["remove", "delete", "rm", "del", "destroy", "cancel", "revoke"],
        ["list", "ls", "status"], ["show", "get", "info", "describe", "status"],
        ["change", "update", "edit", "modify", "set"],
        ["disable", "suspend", "drain"], ["enable", "resume", "activate"], ["set-password", "password"],
        ["refuse", "reject", "deny"], ["carry-out", "execute"],
        ["endpoints", "hsm", "hsms"], ["applications", "apps", "clients"],
    ]

    /// The arguments in today's spelling. Options that precede the command must have been moved behind it.
    static func current(_ given: [String]) throws(CommandFailure) -> [String] {
        var arguments = given
        var group = HSMCluster.configuration
        let start = given.first == "help" ? 1 : 0
        var position = start
        while position < arguments.count, !group.subcommands.isEmpty {
            let (word, names) = (arguments[position], group.subcommands.map { $0._commandName })
            let name =
                formerCommands[Array(arguments[start...position])]
                ?? ([word] + (formerWords[word] ?? [])).first(where: names.contains)
            if given.first == "backup", name == nil || word == "save" && given.count == 2 {
                // `backup FILE` is a released form. With `backups`, a mistyped verb must not become a file.
                if word != "--help", word != "-h" { arguments.insert("save", at: position) }
                break
            }
            guard let name, let index = names.firstIndex(of: name) else {
                let moved = GlobalOptions.behindTheCommand(Array(arguments[position...]))
                if word.hasPrefix("-"), names.contains(moved[0]) {
                    arguments.replaceSubrange(position..., with: moved)
                    continue
                }
                // The default subcommand of `connections` takes endpoint names.
                if word.hasPrefix("-") || given.first == "connections" { break }
                throw unknown(word, among: names, after: arguments[start..<position])
            }
            arguments[position] = name
            group = group.subcommands[index].configuration
            position += 1
        }
        if given == ["backup"] { arguments.append("save") }
        let end = arguments.firstIndex(of: "--") ?? arguments.endIndex
        return arguments[..<end].map { argument in
            let name = String(argument.prefix { $0 != "=" })
            return formerOptions[name].map { $0 + argument.dropFirst(name.count) } ?? argument
        } + arguments[end...]
    }

    private static func unknown(_ word: String, among names: [String], after path: ArraySlice<String>)
        -> CommandFailure
    {
        let (prefix, typed) = ((["hsmcluster"] + path).joined(separator: " "), word.prefix(40).lowercased())
        let distances = names.map {
            (name: $0, distance: $0.hasPrefix(typed) ? 1 : Array($0).difference(from: Array(typed)).count)
        }
        let nearest = distances.filter { $0.distance <= max(2, typed.count / 3) }.min {
            ($0.distance, $0.name.count) < ($1.distance, $1.name.count)
        }
        let guess =
            synonyms.filter { $0.contains(typed) }.joined().first(where: names.contains) ?? nearest?.name
        return .usage(
            "Unknown command '\(prefix) \(String(word.prefix(40)).printable)'.",
            whatToDo: guess.map { "Did you mean '\(prefix) \($0)'?" }
                ?? "Use one of: \(names.joined(separator: ", ")).")
    }
}

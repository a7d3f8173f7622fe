// `hsmcluster NOUNS show NAME`: every field of one item of a list.

import ArgumentParser
import Foundation
import ManagementClient
import ManagementModel

protocol ShownResource: Encodable, Sendable {
    static var wording: (command: String, noun: String, example: String) { get }
    /// The texts that select it.
    var selectors: [String] { get }
    /// At least the items that the name selects.
    static func candidates(for name: String, from client: ManagementClient)
        async throws(ManagementClientError) -> [Self]
}

struct ShowCommand<Resource: ShownResource>: AsyncParsableCommand {
    static var configuration: CommandConfiguration {
        let (command, noun, example) = Resource.wording
        return CommandConfiguration(
            commandName: "show", abstract: "Show one \(noun).",
            discussion: "Example:\n  hsmcluster \(command) show \(example)")
    }

    @Argument(help: "The name, number or ID that 'list' shows.")
    var name: String

    @OptionGroup var options: GlobalOptions

    func run() async throws {
        let all = try await options.perform { client throws(ManagementClientError) in
            try await Resource.candidates(for: name, from: client)
        }
        let found = all.filter { $0.selectors.contains(name) }
        guard let item = found.first, found.count == 1 else {
            CommandFailure(
                local: ManagementError(
                    found.isEmpty ? .notFound : .invalidRequest,
                    detail:
                        "\(found.isEmpty ? "No" : "More than one") \(Resource.wording.noun) matches '\(name.printable)'.",
                    whatToDo: "See 'hsmcluster \(Resource.wording.command) list'.")
            ).report(options.output)
            throw ExitCode(ExitStatus.refused)
        }
        if options.output == .json { return Output.json(item) }
        print(
            try JSONDecoder().decode(Outline.self, from: Output.encoded(item)).lines.joined(separator: "\n"))
    }
}

/// A JSON value as indented text.
private struct Outline: Decodable {
    var lines: [String]
    var isNested = false

    init(from decoder: any Decoder) throws {
        let value = try decoder.singleValueContainer()
        if let members = try? value.decode([String: Outline].self) {
            lines = members.sorted { $0.key < $1.key }.flatMap { key, member -> [String] in
                let name = key.replacing(/([a-z])([A-Z])/) { "\($0.1) \($0.2)" }.lowercased()
                return member.isNested
                    ? ["\(name):"] + member.lines.map { "  " + $0 } : ["\(name): \(member.lines.joined())"]
            }
            isNested = true
        } else if let items = try? value.decode([Outline].self) {
            isNested = items.contains(where: \.isNested)
            lines =
                isNested
                ? items.flatMap { $0.lines.enumerated().map { ($0 == 0 ? "- " : "  ") + $1 } }
                : [items.isEmpty ? "-" : items.flatMap(\.lines).joined(separator: ", ")]
        } else if let flag = try? value.decode(Bool.self) {
            lines = [flag ? "yes" : "no"]
        } else {
            lines = [
                (try? value.decode(String.self))?.printable ?? (try? value.decode(Decimal.self))?.description
                    ?? "-"
            ]
        }
    }
}

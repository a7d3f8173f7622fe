import ArgumentParser
import ClusterModel
import ManagementClient
import ManagementModel

// `hsmcluster endpoints take-over|refill`.

struct TakeOverEndpoints: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "take-over",
        abstract: "Make this cluster the manager of HSMs that are read-only for it.",
        discussion: """
            A restored cluster can use the keys on its HSMs, but cannot create or destroy any until it takes the HSMs \
            over. Do not take over production HSMs in a drill.

            Example:
              hsmcluster endpoints take-over --all
            """)

    @OptionGroup var selection: OwnershipOptions

    func run() async throws {
        try await selection.run(
            API.takeOverEndpoints, conditions: ["read-only", "unknown"],
            "These HSMs will become read-only for the cluster that manages them now", "Take them over?")
    }
}

struct RefillEndpoints: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "refill", abstract: "Enrol a zeroized or swapped HSM and copy all keys to it.",
        discussion: """
            First initialize the token with the label and PIN that the endpoint is configured for. If the \
            endpoint's token URI includes a serial number, remove the endpoint and add the new token instead.

            Example:
              hsmcluster endpoints refill hsm-b
            """)

    @OptionGroup var selection: OwnershipOptions

    func run() async throws {
        try await selection.run(
            API.refillEndpoints, conditions: ["zeroized", "swapped"],
            "All keys will be copied to the tokens now found at these endpoints", "Refill them?")
    }
}

struct OwnershipOptions: ParsableArguments {
    @Argument(help: "The endpoints.")
    var names: [String] = []

    @Flag(help: "Select every endpoint that needs it.")
    var all = false

    @Flag(help: "Skip the confirmation prompt. Required without a terminal.")
    var yes = false

    @OptionGroup var request: RequestOptions
    @OptionGroup var options: GlobalOptions

    func validate() throws {
        guard all == names.isEmpty else { throw ValidationError("Give either endpoint names or --all.") }
    }

    fileprivate func run(
        _ operation: ManagementOperation<Void, EndpointSelection, RecoveryStatus>, conditions: [String],
        _ effect: String,
        _ question: String
    ) async throws {
        var tokens: [TokenOwnerInfo] = []
        try await options.perform { client throws(ManagementClientError) in
            tokens = try await client.call(API.getRecovery).tokens
        }
        let chosen =
            all
            ? tokens.filter { conditions.contains($0.condition) }.map(\.endpoint)
            : names.map { EndpointName($0) }
        if all {
            let skipped = tokens.filter { $0.condition != "owned" && !chosen.contains($0.endpoint) }
            for token in skipped {
                Terminal.note(
                    "Skipping \(token.endpoint); see 'hsmcluster endpoints check \(token.endpoint)'.")
            }
        }
        if !chosen.isEmpty {
            try options.confirm(
                yes, "\(effect): \(chosen.map(\.rawValue).joined(separator: ", ").printable).", question)
            try await options.perform { client throws(ManagementClientError) in
                tokens = try await client.call(
                    operation, body: EndpointSelection(endpoints: chosen), requestID: request.idOrNew
                ).tokens
            }
        }
        if options.output == .json { Output.json(tokens) } else { print(Tables.owners(tokens)) }
        let open = tokens.filter { chosen.contains($0.endpoint) && $0.condition != "owned" }.map(
            \.endpoint.rawValue)
        guard !open.isEmpty else { return }
        Terminal.note("Not finished: \(open.joined(separator: ", ")). See 'hsmcluster status'.")
        throw ExitCode(ExitStatus.pending)
    }
}

extension Tables {
    static func owners(_ tokens: [TokenOwnerInfo]) -> String {
        var table = Table("ENDPOINT", "CONDITION", "MANAGED BY")
        for token in tokens { table.add(token.endpoint.rawValue, token.condition, token.owner ?? "-") }
        return table.text(otherwise: "no endpoints")
    }
}

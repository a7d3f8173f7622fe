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
        try await selection.run(.takeOver)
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
        try await selection.run(.refill)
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

    fileprivate func run(_ change: OwnershipChange) async throws {
        var tokens: [TokenOwnerInfo] = []
        try await options.perform { client throws(ManagementClientError) in
            tokens = try await client.call(API.getRecovery).tokens
        }
        let chosen = all ? tokens.filter(change.isNeeded).map(\.endpoint) : names.map { EndpointName($0) }
        let skipped = all ? tokens.filter(change.cannotSettle).map(\.endpoint) : []
        for name in skipped { Terminal.note("Skipping \(name); see 'hsmcluster endpoints check \(name)'.") }
        guard !chosen.isEmpty || change != .refill else {
            return try options.fail(
                .recovery(
                    "No HSM is known to be zeroized or swapped, so none was refilled.",
                    whatToDo: "See 'hsmcluster status'. Detecting a zeroized HSM can take 30 seconds."))
        }
        var unfinished: Set<EndpointName> = []
        var faulty: [EndpointName] = []
        if !chosen.isEmpty {
            try options.confirm(
                yes, "\(change.effect): \(chosen.map(\.rawValue).joined(separator: ", ").printable).",
                change.question)
            try await options.perform { client throws(ManagementClientError) in
                tokens = try await client.call(
                    change.operation, body: EndpointSelection(endpoints: chosen), requestID: request.idOrNew
                ).tokens
                guard change == .refill else { return }
                (unfinished, faulty) = try await Self.notInService(chosen, client)
                tokens = try await client.call(API.getRecovery).tokens
            }
        }
        if options.output == .json { Output.json(tokens) } else { print(Tables.owners(tokens)) }
        unfinished.formUnion(
            tokens.filter { $0.condition != "owned" }.map(\.endpoint).filter(chosen.contains))
        if !unfinished.isEmpty {
            let list = unfinished.sorted().map(\.rawValue).joined(separator: ", ")
            Terminal.note("Not finished: \(list). See 'hsmcluster status'.")
        }
        for name in faulty {
            Terminal.note(
                "\(name) is faulty. Have it repaired, then run 'hsmcluster endpoints enable \(name)'.")
        }
        guard skipped.isEmpty, faulty.isEmpty else { throw ExitCode(ExitStatus.failed) }
        guard unfinished.isEmpty else { throw ExitCode(ExitStatus.pending) }
    }

    /// Waits up to two minutes. A refilled endpoint enters service when it has received the keys.
    private static func notInService(_ names: [EndpointName], _ client: ManagementClient)
        async throws(ManagementClientError) -> (waiting: Set<EndpointName>, faulty: [EndpointName])
    {
        let end = ContinuousClock.now + .seconds(120)
        while true {
            let chosen = try await client.call(API.getStatus).endpoints.filter { names.contains($0.name) }
            let faulty = chosen.filter { $0.state == .faulty }.map(\.name)
            let waiting = Set(names).subtracting(
                chosen.filter { $0.state == .inService }.map(\.name) + faulty)
            guard !waiting.isEmpty, ContinuousClock.now < end,
                (try? await Task.sleep(for: .seconds(1))) != nil
            else { return (waiting, faulty) }
        }
    }
}

enum OwnershipChange {
    case takeOver, refill

    fileprivate var operation: ManagementOperation<Void, EndpointSelection, RecoveryStatus> {
        self == .takeOver ? API.takeOverEndpoints : API.refillEndpoints
    }

    fileprivate var effect: String {
        self == .takeOver
            ? "These HSMs will become read-only for the cluster that manages them now"
            : "All keys will be copied to the tokens now found at these endpoints"
    }

    fileprivate var question: String { self == .takeOver ? "Take them over?" : "Refill them?" }

    /// Whether `--all` selects the token.
    func isNeeded(by token: TokenOwnerInfo) -> Bool {
        (self == .takeOver ? ["read-only", "unknown"] : ["zeroized", "swapped"]).contains(token.condition)
    }

    /// Whether `--all` leaves its job undone by not selecting the token. An unreachable one may need a refill.
    func cannotSettle(_ token: TokenOwnerInfo) -> Bool {
        guard !isNeeded(by: token) else { return false }
        return self == .takeOver
            ? token.condition != "owned" : token.condition == "unknown" || token.reachable == false
    }
}

extension Tables {
    static func owners(_ tokens: [TokenOwnerInfo]) -> String {
        var table = Table("ENDPOINT", "CONDITION", "MANAGED BY")
        for token in tokens { table.add(token.endpoint.rawValue, token.condition, token.owner ?? "-") }
        return table.text(otherwise: "no endpoints")
    }
}

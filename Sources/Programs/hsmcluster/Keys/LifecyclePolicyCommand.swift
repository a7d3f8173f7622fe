import ArgumentParser
import ClusterModel
import ManagementClient
import ManagementModel

// `hsmcluster keys policy`: the deletion delay and the rotation period.

struct LifecyclePolicyCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "policy", abstract: "Show or set the deletion delay and the rotation period.",
        discussion: """
            A time is a number with the unit d, h, m or s, or 'off'. A new delay applies to keys destroyed afterwards.

            Example:
              hsmcluster keys policy --deletion-delay 7d --rotation-period 730d
            """)

    @Option(help: ArgumentHelp("How long a destroyed key can be undeleted.", valueName: "time"))
    var deletionDelay: Period?

    @Option(
        help: ArgumentHelp(
            "How many destroyed application keys are retained, 1 to 5000.", valueName: "number"))
    var deletedKeyLimit: Int?

    @Option(
        help: ArgumentHelp("The age at which the current master key is due for rotation.", valueName: "time"))
    var rotationPeriod: Period?

    @OptionGroup var request: RequestOptions
    @OptionGroup var options: GlobalOptions

    func run() async throws {
        let change = ChangeLifecyclePolicy(
            deletionDelaySeconds: deletionDelay?.seconds, deletedKeyLimit: deletedKeyLimit,
            rotationPeriodSeconds: rotationPeriod?.seconds)
        let isQuery = deletionDelay == nil && deletedKeyLimit == nil && rotationPeriod == nil
        try await options.perform { client throws(ManagementClientError) in
            let status =
                try await isQuery
                ? client.call(API.getRecovery)
                : client.call(API.setLifecyclePolicy, body: change, requestID: request.idOrNew)
            guard options.output == .text else { return Output.json(status.policy) }
            print(
                """
                deletion delay:    \(Period.text(status.policy.deletionDelaySeconds))
                deleted key limit: \(status.policy.deletedKeyLimit)
                rotation period:   \(Period.text(status.policy.rotationPeriodSeconds))
                """)
        }
    }

    struct Period: ExpressibleByArgument {
        private static let units: [(suffix: Character, seconds: Int64)] = [
            ("d", 86_400), ("h", 3_600), ("m", 60), ("s", 1),
        ]

        var seconds: Int64 = 0

        init?(argument: String) {
            if argument == "off" || argument == "0" { return }
            guard let unit = Self.units.first(where: { $0.suffix == argument.last }),
                let count = UInt32(argument.dropLast())
            else { return nil }
            seconds = Int64(count) * unit.seconds
        }

        static func text(_ seconds: Int64) -> String {
            units.first { seconds > 0 && seconds.isMultiple(of: $0.seconds) }.map {
                "\(seconds / $0.seconds)\($0.suffix)"
            }
                ?? "off"
        }
    }
}

// A request id makes a command repeatable: whatever happened to the first attempt, the same id cannot do the
// same thing twice.

import ArgumentParser
import ClusterModel
import ManagementModel

extension Identifier128: ExpressibleByArgument {
    /// Reads a UUID.
    package init?(argument: String) { self.init(argument) }
}

struct RequestOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "The UUID of an earlier attempt, to retry it without applying it twice.",
            valueName: "uuid"))
    var requestID: RequestID?

    /// The given id, or a new one.
    var idOrNew: RequestID {
        requestID ?? Self.fresh
    }

    static var fresh: RequestID {
        var generator = SystemRandomNumberGenerator()
        return .version4(using: &generator)
    }
}

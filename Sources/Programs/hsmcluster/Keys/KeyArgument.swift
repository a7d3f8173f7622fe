// The arguments by which a command names a key. The node resolves them.

import ArgumentParser
import ManagementModel

struct KeyArgument: ParsableArguments {
    @Argument(help: "The label or number of the key.")
    var key: String

    @Option(help: "The key's partition. Required for a label that several partitions have used.")
    var partition: String?

    var selector: KeySelector { KeySelector(key, in: partition) }
}

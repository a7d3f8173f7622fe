// The options of all commands that create a master key.

import ArgumentParser
import ClusterModel
import ManagementModel

struct MasterKeyOptions: ParsableArguments {
    @Option(help: "A comment to store with the key.")
    var comment = ""

    @OptionGroup var use: UseOptions

    func parameters() throws(ManagementError) -> MasterKeyParameters {
        MasterKeyParameters(comment: comment, usage: try use.usage())
    }
}

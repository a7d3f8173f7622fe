// `--use`: what a master key may do, of whatever command makes it.

import ArgumentParser
import ClusterModel
import ManagementModel

struct UseOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "Permitted uses, separated by commas: derive (always included), encrypt (for C_Encrypt), sign (for C_Sign). Defaults to the key store's setting, except for adopted and supplier keys.",
            valueName: "uses"), completion: .list(["derive", "encrypt", "sign"]))
    var use: [String] = []

    /// Nil where nothing is said.
    func usage() throws(ManagementError) -> KeyUsage? {
        guard !use.isEmpty else { return nil }
        return try KeyUsage(
            words: use.joined(separator: ",").lowercased().split { $0 == "," || $0 == " " }.map(String.init))
    }
}

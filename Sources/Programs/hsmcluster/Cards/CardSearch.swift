// Which cards are meant, for `credentials list` and `export`.

import ArgumentParser
import ManagementModel

struct CardSearch: ParsableArguments {
    @Option(help: "Only cards of this type.")
    var type: String?

    @Option(help: "Only cards in this state; may be repeated.")
    var state: [String] = []

    @Option(
        help: ArgumentHelp(
            "Only cards that use this master key, or 'factory' for the factory key.",
            valueName: "label"))
    var masterKey: String?

    @Option(
        help: ArgumentHelp(
            "Only cards whose holder contains these words, ignoring case and accents.", valueName: "text"))
    var holder: String?

    @Option(help: ArgumentHelp("Only cards whose serial number contains this text.", valueName: "text"))
    var serial: String?

    var isSearch: Bool { holder != nil || serial != nil }

    func query(limit: Int) -> ListCredentials {
        ListCredentials(
            type: type, states: state, masterKey: masterKey, holder: holder, serial: serial, limit: limit)
    }
}

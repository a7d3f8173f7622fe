// `hsmcluster diversify`: the administration key of one card, or those of a list. Without --reveal only check values
// are told, which is enough to see that a card has the right key.

import ArgumentParser
import CardLists
import ClusterModel
import ManagementClient
import ManagementModel

extension DiversificationMethod: ExpressibleByArgument {}
extension KeyPurpose: ExpressibleByArgument {}
extension DerivedKeyKind: ExpressibleByArgument {}

/// `hsmcluster diversify`.
struct Diversify: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "diversify",
        abstract: "Derive a card key from a master key and card data.",
        discussion: """
            Methods and their input:
              an10922           NXP AN10922: M, 1 to 31 bytes (1 to 15 for triple DES)
              sp800-108-cmac    NIST SP 800-108 counter mode with CMAC: the complete fixed
                                input; an 8-bit counter is prepended
              ecb-encrypt-data  CKM_*_ECB_ENCRYPT_DATA: whole blocks to encrypt
              visa2, emv        GlobalPlatform VISA2 and EMV CPS 1.1: 10 bytes of
                                diversification data, or the complete 16-byte block
              kdf3              GlobalPlatform KDF3: 10 bytes of diversification data

            The key size is independent of the master key. For example, --bits 192 --key-type des derives a \
            minidriver card's key from an AES master key.

            For a batch, pass a CSV file or an .xlsx workbook to --from. The column input is required. The \
            columns master, method, bits, purpose, keyType, oddParity (yes or no) and keyVersion override \
            the corresponding options; type, serial and holder are copied to the output. If any line is \
            invalid, nothing is sent. The --to file is written when all results are available, as a workbook \
            if its name ends in .xlsx, and otherwise as CSV or, \
            with --output json, as JSON. In CSV, values that a spreadsheet would alter are written as \
            ="0012".

            Examples:
              hsmcluster diversify --master-key "CMS MK 4099" --method an10922 --input 04782E21801D803042F54E585020416275
              hsmcluster diversify --master-key "CMS MK 4099" --method sp800-108-cmac --input 0102 --bits 256 --reveal
              hsmcluster diversify --master-key "CMS MK 4099" --method an10922 --from cards.csv --to kcv.csv
            """)

    @Option(
        name: .customLong("master-key"),
        help: ArgumentHelp("The label of the master key.", valueName: "label"))
    var master: String?

    @Option(help: "The diversification method.")
    var method: DiversificationMethod?

    @Option(help: ArgumentHelp("The card's data in hexadecimal.", valueName: "hex"))
    var input: String?

    @Option(
        help: ArgumentHelp("Derive the keys of all cards in this list.", valueName: "file"),
        completion: .file())
    var from: String?

    @Option(help: ArgumentHelp("The output file for --from.", valueName: "file"), completion: .file())
    var to: String?

    @Option(
        help: ArgumentHelp("The key size in bits. The default depends on the method.", valueName: "n"))
    var bits: Int?

    @Option(help: "The key within a key set (visa2, emv, kdf3). Defaults to enc.")
    var purpose: KeyPurpose?

    @Option(help: "The cipher of the derived key. Defaults to that of the master key.")
    var keyType: DerivedKeyKind?

    @Flag(help: "Set odd parity on a DES key.")
    var oddParity = false

    @Option(
        help: ArgumentHelp(
            "The key version, 00 to FF, to store in the DES parity bits (an10922).", valueName: "hex"))
    var keyVersion: String?

    @Flag(help: "Validate the --from list without revealing keys or writing a file.")
    var check = false

    @OptionGroup var table: TableOptions

    @Flag(help: "Print the key. The caller must be listed in revealDerivedKeys.")
    var reveal = false

    @OptionGroup var options: GlobalOptions

    func validate() throws {
        if from != nil || to != nil || check {
            guard from != nil, to != nil || check, input == nil else {
                throw ValidationError("Use --from with --to or --check, and without --input.")
            }
            return
        }
        guard !table.isGiven else { throw ValidationError("The options for lists require --from.") }
        for (name, isThere) in [
            ("master", master != nil), ("method", method != nil), ("input", input != nil),
        ] where !isThere { throw ValidationError("Missing expected argument '--\(name) <\(name)>'") }
    }

    func run() async throws {
        let terms = DerivationTerms(
            master: master, method: method, input: input, bits: bits, purpose: purpose, keyType: keyType,
            oddParity: oddParity, keyVersion: keyVersion)
        if let from { return try await derive(from, terms) }
        let body = try options.reading { () throws(CommandFailure) in try terms.request(reveals: reveal) }
        try await options.perform { client throws(ManagementClientError) in
            let derived = try await client.call(API.diversify, body: body, requestID: RequestOptions.fresh)
            switch options.output {
            case .json: Output.json(derived)
            case .text: print(Self.text(derived))
            }
        }
    }

    private struct Summary: Encodable {
        var derived: Int
        var file: String?
    }

    private func derive(_ path: String, _ terms: DerivationTerms) async throws {
        try await options.performWithList { directory in
            if let to { try WholeFile.check(to, besides: path) }
            let format = try to.map { try ListFormat(fileName: $0) } ?? .csv
            let list = try CardList(path: path, usual: terms, reveals: reveal && !check, table)
            let items = try await BulkDerivation(client: directory.client).derive(list.cards.map(\.request))
            let results = try list.results(items)
            let file = check ? nil : to
            if let file {
                let data = options.output == .json && format == .csv ? results.json : try results.file(format)
                try WholeFile.write(data, to: file, isSecret: reveal)
            }
            switch options.output {
            case .json: Output.json(Summary(derived: items.count, file: file))
            case .text:
                print(
                    file.map { "Derived \(items.count) keys: \($0.printable)" }
                        ?? "Valid rows: \(items.count). No file was written.")
            }
        }
    }

    static func text(_ derived: DiversifiedKey) -> String {
        var lines = [
            "\(derived.method) from \(derived.master): \(derived.bits) bits", "KCV: \(derived.kcv ?? "-")",
        ]
        if let value = derived.kcvGlobalPlatform { lines.append("KCV (GlobalPlatform, 01 bytes): \(value)") }
        if let key = derived.key { lines.append("Key: \(key)") }
        return lines.map(\.printable).joined(separator: "\n")
    }
}

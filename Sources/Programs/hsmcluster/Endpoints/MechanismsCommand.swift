// `hsmcluster mechanisms list|declare|remove`: the parameter layouts of vendor-defined mechanisms.

import ArgumentParser
import ClusterModel
import ManagementClient
import ManagementModel

struct Mechanisms: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "List and declare the parameter layouts of vendor mechanisms.",
        subcommands: [List.self, ShowCommand<VendorMechanismInfo>.self, Declare.self, Remove.self],
        defaultSubcommand: List.self)

    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Show which HSMs serve each vendor mechanism, and why the others do not.",
            discussion: "HSMs that are out of service are included.\n\nExample:\n  hsmcluster mechanisms list"
        )

        @OptionGroup var options: GlobalOptions

        func run() async throws {
            try await options.perform { client throws(ManagementClientError) in
                Mechanisms.show(try await client.call(API.listMechanisms), options)
            }
        }
    }

    struct Declare: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "add", abstract: "Declare or change the parameter layout of a vendor mechanism.",
            discussion: """
                A number has one meaning in a cluster, so this replaces a built-in or earlier definition. Calls go \
                only to HSMs of the named vendors. A derivation must be deterministic.

                Copy the layout from the vendor's header. A handle or pointer that is declared as a number or as \
                bytes reaches the HSM unchecked.

                A layout is 'none', a byte string such as 'bytes(8)' or 'bytes(4-16)', or the fields of a \
                structure, separated by commas. After 'optional', the parameter may be absent. Fields:
                  ulong           a CK_ULONG
                  byte, byte(N)   a CK_BYTE or CK_BBOOL, or an array of N
                  key             a CK_OBJECT_HANDLE; only session keys are accepted
                  pointer         a pointer to bytes that the HSM reads
                  output          the same, but the HSM may write in C_Encrypt or C_WrapKey,
                                  not in C_EncryptInit; the mechanism cannot sign or derive
                  struct(FIELDS)  a pointer to a structure
                  array(FIELDS)   a pointer to several structures
                  choice(4(ulong), 5)
                                  a pointer whose target depends on the first field:
                                  here a structure for 4, and bytes for 5
                  length, bits    the size of the nth pointer, output, array or choice
                  zero, null      a CK_ULONG that must be 0; a pointer that is sent as null

                Example:
                  hsmcluster mechanisms add 0x80000B01 --name CKM_ACME_KDF \\
                    --vendor acme --layout 'ulong, pointer, length'
                """)

        @Argument(help: "The CKM_ number, in hexadecimal.")
        var number: String

        @Option(help: "The vendor's name for the mechanism.")
        var name: String

        @Option(help: "A vendor whose HSMs mean this by the number; may be repeated. See 'mechanisms list'.")
        var vendor: [String]

        @Option(help: "The fields of the parameter.")
        var layout: String

        @OptionGroup var request: RequestOptions
        @OptionGroup var options: GlobalOptions

        private var body: DeclareMechanism {
            DeclareMechanism(type: number, name: name, vendors: vendor, layout: layout)
        }

        func validate() throws { _ = try Mechanisms.checked(body.mechanism) }

        func run() async throws {
            let (type, id) = (try Mechanisms.checked(body.mechanism).type, request.idOrNew)
            try await options.perform { client throws(ManagementClientError) in
                let list = try await client.call(API.declareMechanism, body: body, requestID: id)
                Mechanisms.confirm("Declared", type, list, options)
            }
        }
    }

    struct Remove: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Remove a declaration. A built-in definition of the number applies again.",
            discussion: "Example:\n  hsmcluster mechanisms remove 0x80000B01")

        @Argument(help: "The CKM_ number, in hexadecimal.")
        var number: String

        @OptionGroup var request: RequestOptions
        @OptionGroup var options: GlobalOptions

        func run() async throws {
            let type = try Mechanisms.checked { () throws(ManagementError) in
                try DeclareMechanism.number(number)
            }
            let id = request.idOrNew
            try await options.perform { client throws(ManagementClientError) in
                let list = try await client.call(API.removeMechanism, type, requestID: id)
                Mechanisms.confirm("Removed the declaration of", type, list, options)
            }
        }
    }

    private static func checked<Value>(_ read: () throws(ManagementError) -> Value) throws -> Value {
        do {
            return try read()
        } catch {
            throw ValidationError("\(error.detail) \(error.whatToDo)")
        }
    }

    private static func confirm(
        _ change: String, _ type: UInt64, _ list: VendorMechanismList, _ options: GlobalOptions
    ) {
        if options.output == .json { return Output.json(list) }
        let number = VendorMechanism.text(of: type)
        let endpoints = list.mechanisms.first { $0.type == number }?.endpoints.map(\.rawValue) ?? []
        print(
            "\(change) \(number). It is listed for \(endpoints.isEmpty ? "no HSM" : endpoints.joined(separator: ", "))."
        )
        for warning in list.warnings where warning.contains(number) { Terminal.note("warning: \(warning).") }
    }

    private static func show(_ list: VendorMechanismList, _ options: GlobalOptions) {
        if options.output == .json { return Output.json(list) }
        func text(_ items: [some CustomStringConvertible]) -> String {
            items.isEmpty ? "-" : items.map(\.description).joined(separator: ", ")
        }
        var defined = Table("MECHANISM", "NAME", "SOURCE", "VENDORS", "ENDPOINTS", "LAYOUT")
        for mechanism in list.mechanisms {
            defined.add(
                mechanism.type, mechanism.name, mechanism.declared ? "declared" : "built in",
                text(mechanism.vendors), text(mechanism.endpoints), mechanism.layout)
        }
        var unlisted = Table("NOT LISTED", "ENDPOINTS", "REASON")
        for mechanism in list.unlisted {
            unlisted.add(mechanism.type, text(mechanism.endpoints), mechanism.reason)
        }
        var vendors = Table("ENDPOINT", "VENDOR")
        for endpoint in list.endpoints {
            vendors.add(endpoint.endpoint.rawValue, endpoint.vendor ?? "unknown")
        }
        let tables = [defined, unlisted, vendors].map { $0.text(otherwise: "") }
        print(tables.filter { !$0.isEmpty }.joined(separator: "\n\n"))
        for warning in list.warnings { Terminal.note("warning: \(warning).") }
    }
}

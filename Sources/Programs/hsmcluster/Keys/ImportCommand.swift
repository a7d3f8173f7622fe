// `hsmcluster master-keys import`: the end of a key ceremony. Like generating, it cannot be undone.

import ArgumentParser
import ClusterModel
import ManagementClient
import ManagementModel

extension MasterKey {
    struct Import: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Import and activate a master key. Cannot be undone.",
            discussion: """
                To import from components, each custodian supplies a file. Its first line is the component \
                in hexadecimal, and its second line is the check value (the first three bytes of an \
                encrypted zero block). The key is the XOR of all components; a single component is the key \
                itself. All check values, including --check-value for the complete key, are verified first. \
                DES parity is set, and the key is replicated before activation. The components pass through \
                the memory of one node and one token host; from there, the key is transferred only in \
                wrapped form.

                With --wrapped, the key is unwrapped inside the HSM that holds --wrapping-key, which needs \
                CKA_UNWRAP. It must match --check-value. The file can be binary or hexadecimal. The \
                algorithms are aes-kw (RFC 3394), aes-kwp (RFC 5649), rsa-oaep (SHA-1) and rsa-oaep-sha256.

                With --supplier, the key is stored as a supplier's factory key and never becomes active. Use \
                it with 'credentials types add --factory-key NAME'.

                If the outcome is unknown (exit status 4), repeat the command with the request ID that it \
                printed.

                Examples:
                  hsmcluster master-keys import --type aes256 --component a.txt --component b.txt --component c.txt \\
                    --check-value 7DF76B
                  hsmcluster master-keys import --type aes128 --component key.txt --comment "from the old HSM" --yes
                  hsmcluster master-keys import --type aes256 --wrapped key.bin --wrapping-key "Transport" \\
                    --wrapping aes-kw --check-value 7DF76B
                  hsmcluster master-keys import --type des-ede3 --component acme.txt --supplier "ACME 2026"
                """)

        @Option(
            name: .customLong("type"),
            help: "The algorithm: aes256, aes192, aes128, or des-ede3 or des-ede2 for legacy cards.",
            completion: .list(KeyAlgorithm.allCases.map(\.rawValue)))
        var algorithm: String

        @Option(
            help: ArgumentHelp(
                "A file with a component and its check value, one line each; may be repeated.",
                valueName: "file"), completion: .file())
        var component: [String] = []

        @OptionGroup var wrappedKey: WrappedKeyOptions

        @Option(
            help: ArgumentHelp("Store the key as a supplier's factory key with this name.", valueName: "name")
        )
        var supplier: String?

        @Flag(help: "Skip the confirmation prompt. Required without a terminal.")
        var yes = false

        @OptionGroup var key: MasterKeyOptions
        @OptionGroup var request: RequestOptions
        @OptionGroup var options: GlobalOptions

        func run() async throws {
            if wrappedKey.isGiven { return try await importWrapped() }
            let body = try checkedBody()
            let count = body.components.count
            let making = MasterKeyMaking(
                doing: "Importing", done: "Imported", algorithm: body.algorithm, request: request,
                options: options)
            try await making.run(
                yes: yes,
                announcement: "An \(body.algorithm.displayName) key of \(count) "
                    + "component\(count == 1 ? "" : "s") will be imported and become \(place). "
                    + "This cannot be rolled back.", question: "Import it?"
            ) { client, id throws(ManagementClientError) in
                try await client.call(API.importMasterKey, body: body, requestID: id)
            }
        }

        private var place: String {
            supplier.map { "the factory key '\($0.printable)'" } ?? "the active master key"
        }

        private func importWrapped() async throws {
            let body: ImportWrappedKey
            do throws(CommandFailure) {
                guard component.isEmpty else {
                    throw .usage("Components and a wrapped key are mutually exclusive.")
                }
                body = try wrappedKey.body(try algorithmNamed(), key, supplier)
            } catch {
                return try options.fail(error)
            }
            let making = MasterKeyMaking(
                doing: "Importing", done: "Imported", algorithm: body.algorithm, request: request,
                options: options)
            try await making.run(
                yes: yes,
                announcement: "An \(body.algorithm.displayName) key will be unwrapped with "
                    + "'\(body.wrappingKey.printable)' inside an HSM and become \(place). This cannot be rolled back.",
                question: "Import it?"
            ) { client, id throws(ManagementClientError) in
                try await client.call(API.importWrappedKey, body: body, requestID: id)
            }
        }

        private func checkedBody() throws -> ImportMasterKey {
            do throws(CommandFailure) {
                let algorithm = try algorithmNamed()
                guard !component.isEmpty else {
                    throw .usage(
                        "A component or a wrapped key is required.",
                        whatToDo: "Use --component FILE once for each custodian, or --wrapped FILE.")
                }
                guard component.count <= CeremonyLimits.components else {
                    throw .usage("There are more than \(CeremonyLimits.components) components.")
                }
                var components: [KeyComponent] = []
                for path in component { components.append(try ComponentFile.read(path)) }
                return try checked(algorithm, components, try wrappedKey.wholeCheckValue())
            } catch {
                error.report(options.output)
                throw ExitCode(error.exitStatus)
            }
        }

        private func algorithmNamed() throws(CommandFailure) -> KeyAlgorithm {
            do throws(ManagementError) {
                return try KeyAlgorithm.parse(algorithm)
            } catch {
                throw CommandFailure(local: error)
            }
        }

        private func checked(
            _ algorithm: KeyAlgorithm, _ components: [KeyComponent], _ checkValue: [UInt8]?
        ) throws(CommandFailure) -> ImportMasterKey {
            do throws(ManagementError) {
                let body = ImportMasterKey(
                    algorithm: algorithm, parameters: try key.parameters(), components: components,
                    checkValue: checkValue, supplier: supplier)
                try body.validate()
                return body
            } catch {
                throw CommandFailure(local: error)
            }
        }
    }
}

// `hsmcluster setup install`.

import ArgumentParser
import ClusterConfiguration
import ClusterModel
import Foundation
import PKCS11

extension Setup {
    struct Install: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Install a node's bundle, check it and start the service.",
            discussion: """
                Run it as root on the node. It asks for each HSM PIN that is not stored yet; without a \
                terminal, it reads one line of standard input per HSM. If a check fails, no file is changed.

                A running node is restarted only if its node.yaml changes. Your edits to that file are kept \
                while the bundle's version of it stays the same.

                Example:
                  hsmcluster setup install node-1.bundle
                """)

        enum Resolution: String, ExpressibleByArgument, CaseIterable { case keep, replace }

        @Argument(help: "The node's bundle.", completion: .file(extensions: ["bundle"]))
        var bundle: String

        @Option(help: ArgumentHelp("Read an HSM's PIN from a file; may be repeated.", valueName: "hsm=file"))
        var pinFile: [VariableArgument] = []

        @Option(
            help: "What to do with a node.yaml that has been edited. 'replace' saves it as node.yaml.old.")
        var edited: Resolution?

        @Option(
            help: ArgumentHelp(
                "Install in this directory, and do not start the service.", valueName: "folder"),
            completion: .directory)
        var to: String?

        @Option(name: .shortAndLong, help: "The output format.")
        var output: OutputFormat = .text

        private struct Result: Encodable {
            var node: NodeID
            var changed: [String]
            var started: Bool
            var applications: String?
        }

        private var folder: String { URL(filePath: to ?? "/etc/hsmcluster").path }
        private var file: String { folder + "/node.yaml" }
        /// The last bundle's node.yaml, which shows whether the installed one has been edited.
        private var original: String { folder + "/.node.yaml.original" }

        func run() throws {
            let result = try output.reporting(install)
            guard output == .text else { return Output.json(result) }
            guard result.started else {
                return print("Node \(result.node) is installed in \(folder.printable).")
            }
            let port = result.applications.map { ", with the application port \($0)" } ?? ""
            print(
                "Node \(result.node) is running\(port). Delete this copy of the bundle; it contains the node's key."
            )
        }

        private func install() throws(CommandFailure) -> Result {
            let content = try SetupBundle(path: bundle)
            guard content.kind == .node, let generated = content.files["node.yaml"] else {
                throw .usage(
                    "\(bundle.printable) is not a node's bundle.",
                    whatToDo: "Install an application's bundle with 'hsmcluster-provider install'.")
            }
            if mkdir(folder, 0o755) == 0 { chmod(folder, 0o755) }
            guard access(folder, W_OK) == 0 else {
                throw .usage("\(folder.printable) cannot be written.", whatToDo: "Run the command as root.")
            }
            let installed = FileManager.default.fileExists(atPath: file) ? try TextFile.text(of: file) : nil
            let text = try choose(generated, over: installed)
            let node = try parse(text)
            try checkAddress(node)
            var files = FileInstallation()
            for (name, text) in content.files where name != "node.yaml" {
                files.add(Data(text.utf8), as: "\(folder)/\(name)", isSecret: name.hasSuffix(".key"))
            }
            if text != installed {
                files.add(Data(text.utf8), as: file, isSecret: false)
                if let installed { files.add(Data(installed.utf8), as: file + ".old", isSecret: true) }
            }
            files.add(Data(generated.utf8), as: original, isSecret: true)
            try addPINs(of: node, to: &files)
            let daemon =
                URL(filePath: "/proc/self/exe").resolvingSymlinksInPath().deletingLastPathComponent().path
                + "/hsmclusterd"
            try files.write { () throws(CommandFailure) in
                try execute(
                    [daemon, "--check", "--config", file], "No file was changed. Correct the error above.")
            }
            if to == nil {
                let advice = "The files are installed. See 'journalctl --unit hsmclusterd'."
                try execute(["systemctl", "--quiet", "enable", "hsmclusterd"], advice)
                // The service is ready when all its ports are open.
                try execute(["systemctl", text == installed ? "start" : "restart", "hsmclusterd"], advice)
            }
            return Result(
                node: node.node, changed: files.paths.filter { $0 != original }, started: to == nil,
                applications: node.isWitness ? nil : node.applicationListener?.description)
        }

        private func execute(_ command: [String], _ advice: String) throws(CommandFailure) {
            if let problem = ExternalProgram.run(command, within: .seconds(660)) {
                throw .incomplete(problem + ".", whatToDo: advice)
            }
        }

        private func parse(_ text: String) throws(CommandFailure) -> NodeConfiguration {
            do throws(ConfigurationError) {
                return try NodeConfiguration.parse(text, file: file)
            } catch {
                throw .usage("\(error)")
            }
        }

        /// The node.yaml to use.
        private func choose(_ generated: String, over installed: String?) throws(CommandFailure) -> String {
            guard let installed, installed != generated else { return generated }
            let new = try parse(generated)
            if let old = try? parse(installed), (old.cluster, old.node) != (new.cluster, new.node) {
                throw .refusedHere(
                    "This machine is node \(old.node) of \(old.cluster), but the bundle is for node \(new.node) of \(new.cluster).",
                    "To reuse the machine, stop the service, and delete \(file) and the contents of \(old.stateDirectory)."
                )
            }
            let previous = try? TextFile.text(of: original)
            if installed == previous || edited == .replace { return generated }
            guard generated == previous || edited == .keep else {
                throw .refusedHere(
                    "\(file) has been edited, and the bundle contains a new version.",
                    "Compare it with node.yaml in the bundle, a text file. Then choose with --edited keep or --edited replace."
                )
            }
            Terminal.note("Keeping the edited \(file.printable).")
            return installed
        }

        /// Catches the bundle of another machine before the node creates state under the wrong number.
        private func checkAddress(_ node: NodeConfiguration) throws(CommandFailure) {
            let host = node.peerListener.host
            var (hints, found) = (addrinfo(), UnsafeMutablePointer<addrinfo>?.none)
            hints.ai_socktype = Int32(SOCK_STREAM.rawValue)
            // `--check` reports a name that does not resolve.
            guard getaddrinfo(host, "0", &hints, &found) == 0, let address = found?.pointee else { return }
            defer { freeaddrinfo(found) }
            let probe = socket(address.ai_family, address.ai_socktype, 0)
            defer { close(probe) }
            guard bind(probe, address.ai_addr, address.ai_addrlen) != 0 else { return }
            throw .refusedHere(
                "The bundle is for node \(node.node) at \(host), which is not an address of this machine.",
                "Install this machine's bundle, or repeat 'hsmcluster setup' with the correct address.")
        }

        private func addPINs(of node: NodeConfiguration, to files: inout FileInstallation)
            throws(CommandFailure)
        {
            var paths: [(hsm: String, path: String)] = []
            for endpoint in node.endpoints
            where !node.isWitness && endpoint.nodes?.contains(node.node) ?? true {
                guard case .file(let path) = endpoint.pin else { continue }
                let isNew = !FileManager.default.fileExists(atPath: path)
                // An HSM that has broken since must not prevent the installation of a renewed certificate.
                guard !isNew || FileManager.default.fileExists(atPath: endpoint.module) else {
                    throw .refusedHere(
                        "The module of \(endpoint.name), \(endpoint.module), does not exist.",
                        "Install the vendor's software first, or repeat 'hsmcluster setup' with the correct path."
                    )
                }
                let name = endpoint.name.rawValue
                if isNew || pinFile.contains(where: { $0.name == name }) {
                    paths.append((name, path))
                } else {
                    Terminal.note("Keeping the stored PIN of \(name); --pin-file \(name)=FILE replaces it.")
                }
            }
            for source in pinFile where !paths.contains(where: { $0.hsm == source.name }) {
                throw .usage(
                    "--pin-file: this node has no PIN file for an HSM named '\(source.name.printable)'.")
            }
            for (hsm, path) in paths { files.add(try pin(of: hsm), as: path, isSecret: true) }
        }

        private func pin(of hsm: String) throws(CommandFailure) -> Data {
            let source = pinFile.last { $0.name == hsm }?.value
            do throws(CommandFailure) {
                let pin = try Secret.obtained(from: source, orAsk: "PIN of \(hsm): ")
                // A typing error would use up one of the HSM's login attempts.
                if source == nil, isatty(STDIN_FILENO) == 1 {
                    let again = try Secret.asked("Repeat the PIN: ")
                    guard pin.matches(again) else { throw CommandFailure.usage("The entries differ.") }
                }
                return pin.withUnsafeBytes { Data($0 + [0x0A]) }
            } catch {
                throw .usage(
                    "No PIN for \(hsm). \(error.detail)", whatToDo: "Enter it, or use --pin-file \(hsm)=FILE."
                )
            }
        }
    }
}

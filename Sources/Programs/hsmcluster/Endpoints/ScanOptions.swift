// What `endpoints scan` and `endpoints add` have in common: loading a module in a child process and showing what it
// sees.

import ArgumentParser
import ClusterConfiguration
import ClusterModel
import Foundation
import ManagementModel
import ModuleDiscovery
import TokenHostLink

struct ScanOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "A variable for the vendor's module, such as SOFTHSM2_CONF=/etc/softhsm2.conf; may be repeated.",
            valueName: "name=value"))
    var environment: [VariableArgument] = []

    @Option(
        help: ArgumentHelp(
            "The timeout for each module: seconds, or a number with ms, s or m.", valueName: "time"))
    var moduleTimeout = TimeoutArgument(duration: .seconds(15))

    @Option(
        help: ArgumentHelp(
            "The program that loads modules (default: hsmtokend next to this program).", valueName: "path"),
        completion: .file())
    var tokenHostProgram: String?

    /// The variables by name.
    func variables() throws(CommandFailure) -> [String: String] {
        var variables: [String: String] = [:]
        for variable in environment {
            guard variables.updateValue(variable.value, forKey: variable.name) == nil else {
                throw CommandFailure.usage("--environment sets the same variable twice.")
            }
        }
        return variables
    }

    /// What one module shows.
    func scan(_ module: FoundModule) -> ModuleScan {
        let own = (try? FileManager.default.destinationOfSymbolicLink(atPath: "/proc/self/exe")) ?? ""
        let beside = URL(fileURLWithPath: own).deletingLastPathComponent()
            .appendingPathComponent("hsmtokend").path
        var scan = ModuleScan(
            module: module.path, template: module.template?.name, source: module.source)
        do throws(CommandFailure) {
            scan.ask(
                executable: tokenHostProgram ?? beside, environment: try variables(),
                deadline: moduleTimeout.duration)
        } catch {
            scan.error = error.detail
        }
        return scan
    }

    /// The preset of this name; reports a usage failure and exits otherwise.
    static func preset(_ name: String, _ output: OutputFormat) throws -> VendorTemplate {
        guard let preset = VendorTemplate.named(name) else {
            CommandFailure.usage(
                "There is no template '\(name.printable)'.",
                whatToDo: "See 'hsmcluster endpoints templates'."
            ).report(output)
            throw ExitCode(ExitStatus.usage)
        }
        return preset
    }
}

/// Scans as text.
enum ScanTable {
    static func text(_ answers: [ModuleScan]) -> String {
        var table = Table(
            "MODULE", "TEMPLATE", "SLOT", "LABEL", "SERIAL NUMBER", "MODEL", "FLAGS", "PROFILE", "REMARK")
        for answer in answers {
            let template = answer.template ?? "-"
            if let error = answer.error {
                table.add(answer.module, template, "-", "-", "-", "-", "-", "-", error)
            } else if answer.slots.isEmpty {
                table.add(answer.module, template, "-", "-", "-", "-", "-", "-", "no slots")
            }
            for slot in answer.slots {
                table.add(
                    answer.module, template, "\(slot.id)", slot.label ?? "-", slot.serialNumber ?? "-",
                    slot.model ?? "-", slot.flags.isEmpty ? "-" : slot.flags.joined(separator: ", "),
                    slot.profile ?? "-", remark(slot))
            }
        }
        return table.text(otherwise: "no modules were found; specify one with --module")
    }

    private static func remark(_ slot: ModuleScan.Slot) -> String {
        if let error = slot.error { return error }
        guard slot.label != nil else { return "no token" }
        if let other = slot.sameTokenAs { return "the same token as in slot \(other): one endpoint" }
        if let lacks = slot.lacks { return "lacks \(lacks.joined(separator: ", "))" }
        return "-"
    }
}

// The HSMs that the setup commands write into node.yaml.

import ArgumentParser
import ClusterConfiguration
import Foundation

struct HSMOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "An HSM; may be repeated.",
            discussion: """
                The keys are label (the token's label; default: the name), token (a PKCS#11 URI instead), \
                module, nodes (those that open it, such as 1+2; default: all), site, and env.VARIABLE.
                """, valueName: "name[,key=value...]"))
    var hsm: [String] = []

    @Option(help: ArgumentHelp("The path on the nodes of the HSMs' PKCS#11 module.", valueName: "path"))
    var module: String?

    func validate() throws {
        guard module == nil || !hsm.isEmpty else { throw ValidationError("--module requires --hsm.") }
    }

    /// An HSM that is already known keeps the values that are not given.
    func endpoints(changing known: [InitialConfiguration.Endpoint]) throws(CommandFailure)
        -> [InitialConfiguration.Endpoint]
    {
        try hsm.map { argument throws(CommandFailure) in try endpoint(argument, known) }
    }

    private func endpoint(_ argument: String, _ known: [InitialConfiguration.Endpoint]) throws(CommandFailure)
        -> InitialConfiguration.Endpoint
    {
        let parts = argument.split(separator: ",", omittingEmptySubsequences: false).map(String.init)
        let earlier = known.first { $0.name == parts[0] }
        var endpoint = earlier ?? InitialConfiguration.Endpoint(name: parts[0])
        // Values are not quoted in errors, because one could be a PIN.
        func invalid(_ problem: String) -> CommandFailure {
            .usage(
                "--hsm \(String(parts[0].prefix { $0 != "=" }).printable): \(problem).",
                whatToDo:
                    "An example is: --hsm hsm-a,label=PARTITION,module=/opt/vendor/libpkcs11.so,nodes=1+2")
        }
        guard argument.printable == argument, module?.printable == module else {
            throw invalid("it contains a control character")
        }
        var values: [String: String] = [:]
        for part in parts.dropFirst() {
            guard let pair = VariableArgument(argument: part), !pair.value.isEmpty,
                values.updateValue(pair.value, forKey: pair.name) == nil
            else { throw invalid("expected key=value, with each key once") }
        }
        guard values["label"] == nil || values["token"] == nil else {
            throw invalid("give either label or token")
        }
        let kept = values["label"] == nil ? earlier?.token : nil
        let unreserved = CharacterSet.alphanumerics.union(CharacterSet(charactersIn: "-._"))
        let label = (values.removeValue(forKey: "label") ?? endpoint.name).addingPercentEncoding(
            withAllowedCharacters: unreserved)
        endpoint.token = values.removeValue(forKey: "token") ?? kept ?? "pkcs11:token=\(label ?? "")"
        endpoint.module = values.removeValue(forKey: "module") ?? module ?? earlier?.module ?? ""
        guard endpoint.module.hasPrefix("/") else {
            throw invalid("give the module's absolute path, here or with --module")
        }
        endpoint.site = values.removeValue(forKey: "site") ?? endpoint.site
        if let nodes = values.removeValue(forKey: "nodes") {
            guard let list = NodeListArgument(argument: nodes.replacing("+", with: ",")) else {
                throw invalid("nodes must be numbers joined by '+'")
            }
            endpoint.nodes = list.nodes.map(\.rawValue)
        }
        endpoint.environment.merge(VendorTemplate.ofModule(endpoint.module)?.environment ?? [:]) { own, _ in
            own
        }
        for (key, value) in values {
            guard key.hasPrefix("env.") else { throw invalid("unknown key '\(key)'") }
            endpoint.environment[String(key.dropFirst("env.".count))] = value
        }
        return endpoint
    }
}

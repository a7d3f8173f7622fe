// What an operator looks at before an endpoint exists: the vendors' presets, and what the modules of a node show. No
// PIN comes near any of it.

import ClusterModel

/// A preset for the HSMs of one vendor.
package struct ConnectionTemplate: Hashable, Sendable, Codable {
    /// The short name, such as `primus`.
    package var name: String
    /// The product, for people.
    package var title: String
    /// The file names that the module may have, the usual one first.
    package var fileNames: [String]
    /// The environment variable that names the module's configuration, when there is one.
    package var configurationVariable: String?
    /// What an operator should know, one or two sentences.
    package var note: String
    /// The module's path on the machine that was asked; nil when it is not there.
    package var found: String?
    /// Variables that an endpoint gets with the preset.
    package var environment: [String: String]?
    /// Where the preset was read, or `tried`.
    package var source: String?

    package init(
        name: String, title: String, fileNames: [String], configurationVariable: String?, note: String,
        found: String?
    ) {
        self.name = name
        self.title = title
        self.fileNames = fileNames
        self.configurationVariable = configurationVariable
        self.note = note
        self.found = found
    }
}

/// The body of POST /v1/connections/scan.
package struct ScanModule: CheckedBody {
    /// The module's path.
    package var module: String
    /// Variables for it.
    @JSONMember<Format.OrEmpty<[String: String]>> package var environment: [String: String]

    package enum CodingKeys: String, CodingKey, CaseIterable { case module, environment }

    package init(module: String, environment: [String: String] = [:]) {
        self.module = module
        self.environment = environment
    }

    /// Throws `invalid-request` for what an endpoint could not have either.
    package func validate() throws(ManagementError) {
        let endpoint = EndpointDefinition(
            module: module, token: "pkcs11:token=any", pin: .file("/any"), environment: environment)
        if let complaint = endpoint.complaint { throw .invalid(complaint.problem, complaint.whatToDo) }
    }
}

import ClusterModel
import Foundation
import OperationWire
import Testing
import TokenHostLink

/// A token host with a key policy and two users, on a module that offers XOR and concatenation.
final class PolicyHost {
    let endpoint: TestEndpoint
    let host: Supervised
    private let configuration: TokenHostConfiguration
    private var policy = KeyPolicy()

    private init(_ endpoint: TestEndpoint, _ host: Supervised, _ configuration: TokenHostConfiguration) {
        self.endpoint = endpoint
        self.host = host
        self.configuration = configuration
    }

    /// - Parameter options: Further variables to set for the module.
    static func with(options: [String] = [], _ body: (PolicyHost) async throws -> Void) async throws {
        let endpoint = try TestEndpoint()
        var configuration = try endpoint.configuration()
        configuration.keyPolicyPath = endpoint.folder + "/key-policy"
        configuration.environment += (["FAULTY_MODULE_COMBINES"] + options).map {
            EnvironmentVariable(name: $0, value: "1")
        }
        configuration.users = ["cms", "web"].map {
            ApplicationUser(name: $0, role: .user, passwordHash: passwordHash)
        }
        try await endpoint.supervise(configuration) { host in
            try await host.serving()
            #expect(await host.call(.logIn) == .success(.done))
            try await body(PolicyHost(endpoint, host, configuration))
        }
    }

    func connect(as user: String? = "cms", slot: SlotNumber = 1) throws -> Application {
        let application = try Application(configuration.dataSocketPath)
        if let user {
            try #require(
                try application.call(login(user, "correct horse"), session: 0, slot: slot).returnValue
                    == Number.ok)
        }
        return application
    }

    func publish(_ change: (inout KeyPolicy) -> Void) throws {
        change(&policy)
        try Data(try policy.encode()).write(
            to: URL(filePath: endpoint.folder + "/key-policy"), options: .atomic)
    }

    /// Generates a replica on which the HSM permits everything. Without rules, the policy does not list it.
    func key(_ number: UInt8, rules: [ObjectAttribute]?) async throws -> ObjectReference {
        var specification = keySpecification(number)
        specification.usage = [.derive, .mac, .encrypt, .decrypt, .wrap, .unwrap]
        specification.isExtractable = true
        _ = try await host.call(.generate(.master(specification))).get()
        try publish { $0.keys[specification.identity] = rules }
        return .clusterKey(objectClass: Number.secretKey, identifier: specification.identity)
    }

    /// Generates the storage key and the transport key, and returns a reference to the former.
    @discardableResult func enableStorage() async throws -> ObjectReference {
        let storageKey = try await key(99, rules: nil)
        guard case .transportKey(let transportKey) = try await host.call(.transportKey).get() else {
            throw Missing(description: "no transport key")
        }
        try publish {
            $0.storageKey = keySpecification(99).identity
            $0.transportKeys = ["hsm-a": transportKey]
        }
        return storageKey
    }
}

extension Application {
    func code(_ operation: OperationWire.Operation) throws -> UInt64 { try call(operation).returnValue }

    func values(of object: ObjectReference, _ types: [UInt64]) throws -> [[UInt8]?] {
        guard case .attributes(let results) = try call(.getAttributes(object, types: types)).body else {
            throw Missing(description: "no attributes")
        }
        return results.map(\.value)
    }
}

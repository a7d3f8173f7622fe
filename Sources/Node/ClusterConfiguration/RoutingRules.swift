import ClusterModel
import Failover

// Rules for `routing`: how operations of applications find their endpoint. It stands apart from the
// endpoints, because it is about all of them, also those that were added at run time, and every node may have
// its own.

enum RoutingRules {
    static func routing(_ root: inout MappingReader) throws(ConfigurationError) -> NodeConfiguration.Routing {
        var routing = NodeConfiguration.Routing()
        guard let value = root.optional("routing") else { return routing }
        var members = try MappingReader(
            value, file: root.file, key: "routing", expected: "'routing: { deadline: 2s, hedge: 300ms }'")
        routing.deadline = try SharedRules.duration(&members, "deadline", example: "2s") ?? routing.deadline
        routing.hedge = try SharedRules.duration(&members, "hedge", example: "300ms") ?? routing.hedge
        if members.optional("endpoints") != nil {
            routing.endpoints = try endpoints(&members)
        }
        try members.finish()
        guard routing.hedge < routing.deadline else {
            throw root.failure(
                "routing.hedge", at: value.line, "the value must be shorter than the deadline",
                "Leave enough time for a second endpoint to respond, for example with 300ms.")
        }
        return routing
    }

    private static func endpoints(
        _ routing: inout MappingReader
    ) throws(ConfigurationError) -> [NodeConfiguration.EndpointRouting] {
        let elements = try routing.list(
            "endpoints", upTo: ConfigurationLimits.endpoints, example: "[{ name: hsm-a, concurrency: 8 }]")
        var endpoints: [NodeConfiguration.EndpointRouting] = []
        for (position, element) in elements.enumerated() {
            var members = try MappingReader(
                element, file: routing.file, key: "routing.endpoints[\(position)]",
                expected: "'- name: hsm-a' and the endpoint's routing settings")
            let endpoint = try endpoint(&members)
            guard !endpoints.contains(where: { $0.name == endpoint.name }) else {
                throw members.failure(
                    "name", at: element.line, "duplicate endpoint",
                    "Use one entry for each endpoint.")
            }
            endpoints.append(endpoint)
        }
        return endpoints
    }

    private static func endpoint(
        _ members: inout MappingReader
    ) throws(ConfigurationError) -> NodeConfiguration.EndpointRouting {
        let name = EndpointName(try members.text("name", example: "hsm-a"))
        guard name.isAcceptable else {
            throw members.failure(
                "name", at: members.line, "invalid endpoint name",
                "Use 1 to 32 lower-case letters, digits and '-', such as hsm-a.")
        }
        var endpoint = NodeConfiguration.EndpointRouting(name: name)
        if let text = try members.optionalText("standby", example: "true") {
            guard let isStandby = Bool(text) else {
                throw members.failure(
                    "standby", at: members.line, "expected true or false", "Write 'standby: true'.")
            }
            endpoint.isStandby = isStandby
        }
        endpoint.concurrency = try members.optionalNumber("concurrency", in: 1...1_000_000, example: "8")
        if let value = members.optional("failures") { try failures(value, members, &endpoint) }
        try members.finish()
        return endpoint
    }

    private static func failures(
        _ value: YAMLValue, _ endpoint: MappingReader, _ routing: inout NodeConfiguration.EndpointRouting
    ) throws(ConfigurationError) {
        var members = try MappingReader(
            value, file: endpoint.file, key: "\(endpoint.key).failures",
            expected: "'failures: { vendor: primus, classes: { CKR_FUNCTION_FAILED: capacity } }'")
        var table = FailureTable.standard
        if let vendor = try members.optionalText("vendor", example: "primus") {
            do throws(FailureTableError) {
                table = try FailureTable(vendor: vendor)
            } catch {
                throw members.failure(
                    "vendor", at: value.line, "there is no failure table for this vendor",
                    "Use one of \(FailureTable.vendors.joined(separator: ", ")).")
            }
            routing.vendor = vendor
        }
        if let classes = members.optional("classes") {
            var pairs = try MappingReader(
                classes, file: members.file, key: "\(members.key).classes",
                expected: "'classes: { CKR_FUNCTION_FAILED: capacity }'")
            for pair in pairs.allMembers() {
                let name = try pairs.text(of: pair.value, pair.name, example: "capacity")
                let line = "\(pair.name) = \(name)\n"
                do throws(FailureTableError) {
                    table = try table.overridden(by: line)
                } catch {
                    throw pairs.failure(
                        pair.name, at: pair.line, "invalid failure class override",
                        "Correct it: " + error.description.drop { $0 != ":" }.dropFirst(2) + ".")
                }
                routing.overrides += line
            }
        }
        try members.finish()
    }
}

// The parameters of a master key are encoded among the fields of their message, as in release 0.3.0.

import ClusterModel
import KeyCatalog
import NodeCore
import Testing
import WireFormat

@Suite struct MasterKeyParameterTests {
    private struct ReleasedGeneration: Encodable {
        var requestID = RequestID(high: 1, low: 2)
        var algorithm = KeyAlgorithm.aes256
        var comment = "c"
        var usage: KeyUsage?
    }

    private struct ReleasedIntent: Encodable {
        var operation = OperationID(high: 3, low: 4)
        var requestID = RequestID(high: 1, low: 2)
        var algorithm = KeyAlgorithm.aes256
        var usage: KeyUsage?
        var comment = "c"
        var createdAt = 5
        var highestLabelSeen = 6
    }

    private struct ReleasedPlan: Encodable {
        var algorithm = KeyAlgorithm.aes256
        var custodians = ["a", "b"]
        var comment = "c"
        var usage: KeyUsage?
        var supplier = "s"
    }

    private func expect<Value: Codable & Equatable>(_ value: Value, isEncodedAs released: some Encodable)
        throws
    {
        let bytes = try CBOREncoder.encode(released)
        #expect(try CBOREncoder.encode(value) == bytes)
        #expect(try CBORDecoder.decode(Value.self, from: bytes) == value)
    }

    @Test(arguments: [nil, KeyUsage.diversification])
    func encodingIsUnchanged(usage: KeyUsage?) throws {
        let parameters = MasterKeyParameters(comment: "c", usage: usage)
        let id = RequestID(high: 1, low: 2)
        try expect(
            ClientRequest.GenerateKey(
                requestID: id, keyStore: nil, algorithm: .aes256, parameters: parameters),
            isEncodedAs: ReleasedGeneration(usage: usage))
        let intent = KeyIntent(
            operation: OperationID(high: 3, low: 4), requestID: id, keyStore: nil, algorithm: .aes256,
            parameters: ResolvedKeyParameters(parameters, defaultUsage: .derive), createdAt: 5,
            highestLabelSeen: 6, ambiguousLabel: nil)
        try expect(
            [intent, intent], isEncodedAs: Array(repeating: ReleasedIntent(usage: usage ?? .derive), count: 2)
        )
        var plan = Ceremony.Plan(algorithm: .aes256, custodians: ["a", "b"])
        plan.parameters = parameters
        plan.supplier = "s"
        try expect(plan, isEncodedAs: ReleasedPlan(usage: usage))
    }

    @Test func intentWithoutUsageIsRejected() throws {
        let bytes = try CBOREncoder.encode(ReleasedIntent(usage: nil))
        #expect(throws: DecodingError.self) { try CBORDecoder.decode(KeyIntent.self, from: bytes) }
    }
}

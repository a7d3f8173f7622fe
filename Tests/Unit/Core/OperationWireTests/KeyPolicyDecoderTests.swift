import ClusterModel
import OperationWire
import Testing

@Test(arguments: [false, true]) func aKeyPolicyDoesNotDependOnThePreviousOne(hasDuplicates: Bool) throws {
    var generator = SeededGenerator(seed: 11)
    func draw(_ limit: UInt64) -> UInt64 { generator.next() % limit }
    var (decoder, entries, policy) = (KeyPolicyDecoder(), EncodedEntries(), KeyPolicy())
    var sizes: Set<Int> = []
    for index in 1...UInt64(500) {
        let (first, isRemoval) = (draw(60), draw(3) == 0)
        for place in first...first + (draw(10) == 0 ? 20 : 0) {
            let rules = [ObjectAttribute(CKA.SIGN, draw(2) == 0), ObjectAttribute(CKA.DERIVE, draw(2) == 0)]
            let identifier = [UInt8](repeating: UInt8(hasDuplicates ? place % 75 : place), count: 26)
            entries.set(isRemoval ? nil : try policy.encoded(rules, of: identifier), at: place)
        }
        policy.appliedIndex = index
        policy.faultyEndpoints = draw(5) == 0 ? [EndpointName("hsm-a")] : []
        if draw(50) == 0 { policy.access = policy.access.isEmpty ? [1, 2, 3] : [] }
        let bytes = Array(try policy.encode(with: entries).joined())
        if draw(10) == 0 {
            let cut = Array(bytes.prefix(Int(draw(UInt64(bytes.count)))))
            #expect(throws: WireError.self) { try decoder.decode(cut) }
        }
        let expected = try KeyPolicy(decoding: bytes)
        try #require(try decoder.decode(bytes) == expected)
        sizes.insert(expected.keys.count)
    }
    #expect(sizes.count > 30)
}

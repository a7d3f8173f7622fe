import ClusterModel
import Testing

// The expected values are the output of `openssl asn1parse -genstr`, with `-genconf` for sequences.

@Suite struct DERTests {
    static let headers: [(Int, String)] = [
        (0, "0400"), (1, "0401"), (127, "047f"), (128, "048180"), (255, "0481ff"), (256, "04820100"),
        (65_535, "0482ffff"), (65_536, "0483010000"),
    ]
    static let integers: [(String, String)] = [
        ("", "020100"), ("00", "020100"), ("0000", "020100"), ("7f", "02017f"), ("80", "02020080"),
        ("ff", "020200ff"), ("00007f", "02017f"), ("000080", "02020080"), ("0100", "02020100"),
        ("8000", "0203008000"),
    ]

    @Test(arguments: headers)
    func aLengthHasItsShortestForm(count: Int, header: String) throws {
        let content = [UInt8](repeating: 0x61, count: count)
        let expected: [UInt8] = try #require(Hex.decode(header)) + content
        #expect(DER.octetString(content) == expected)
    }

    @Test(arguments: integers)
    func anIntegerIsMinimalAndNotNegative(magnitude: String, expected: String) {
        #expect(Hex.encode(DER.integer(Hex.decode(magnitude) ?? [])) == expected)
    }

    @Test func theSignByteCountsTowardsTheLength() {
        let encoded = DER.integer([UInt8](repeating: 0xFF, count: 127))
        #expect(Hex.encode(encoded) == "02818000" + String(repeating: "ff", count: 127))
    }

    @Test func publicKeysMatchOpenSSL() {
        let key = DER.rsaPublicKey(modulus: [0, 0, 0xC1, 1], exponent: [1, 0, 1])
        let info = DER.sequence(DER.rsaAlgorithm, DER.bitString(key))
        #expect(Hex.encode(info) == "301e300d06092a864886f70d0101010500030d00300a020300c1010203010001")
        let p384 = DER.ecAlgorithm(DER.objectIdentifier([0x2B, 0x81, 4, 0, 0x22]))
        #expect(Hex.encode(p384) == "301006072a8648ce3d020106052b81040022")
    }
}

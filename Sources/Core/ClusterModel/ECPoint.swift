// CKA_EC_POINT should be a DER OCTET STRING, but some tokens return the point alone.

package enum ECPoint {
    /// The sizes of a coordinate on the NIST, SEC and Brainpool prime curves.
    private static let coordinateBytes: [Int] = [20, 24, 28, 32, 40, 48, 64, 66]

    /// The point without its OCTET STRING.
    package static func bare(_ value: [UInt8]) -> [UInt8] {
        // Both forms start with 04, and a coordinate can start like a length. Only the size tells them apart.
        if coordinateBytes.contains(where: { value.count == 1 + 2 * $0 }) { return value }
        return [2, 3].map { Array(value.dropFirst($0)) }.first { DER.octetString($0) == value } ?? value
    }
}

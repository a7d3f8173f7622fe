// Tokens return CKA_EC_POINT with or without an OCTET STRING.

import ClusterModel
import Testing

struct ECPointTests {
    @Test(arguments: [20, 24, 28, 32, 40, 48, 64, 66])
    func bothFormsGiveThePointWhateverItsFirstByte(coordinateBytes: Int) {
        for first in UInt8.min...UInt8.max {
            let point = [4, first] + [UInt8](repeating: 4, count: 2 * coordinateBytes - 1)
            #expect(ECPoint.bare(point) == point)
            #expect(ECPoint.bare(DER.octetString(point)) == point)
        }
    }
}

import ClusterModel
import ManagementModel

// Certificates, which any application can store and a node reads to list their public keys.

enum SubjectPublicKeysTarget: FuzzTarget {
    static let longestInput = 2_048

    static func check(_ input: [UInt8]) {
        let written = info(input)
        let read = SubjectPublicKey(certificate: certificate(written))
        hold(read?.der == written, "the key of a well-formed certificate is not found")
        guard let read else { return }
        for case let key? in [SubjectPublicKey(der: input), SubjectPublicKey(certificate: input)] {
            hold(input.indices.contains { input[$0...].starts(with: key.der) }, "a key is not in its input")
            hold(SubjectPublicKey(der: key.der)?.isSameKey(as: key) == true, "a key changes when read again")
            hold(key.isSameKey(as: read) == read.isSameKey(as: key), "a comparison depends on the order")
        }
    }

    private static func info(_ key: [UInt8]) -> [UInt8] { DER.sequence(DER.sequence(), DER.bitString(key)) }

    /// The fields that the reader skips are empty.
    private static func certificate(_ info: [UInt8], version: [UInt8] = []) -> [UInt8] {
        let empty = DER.sequence()
        let signed = DER.sequence(version, DER.integer([1]), empty, empty, empty, empty, info)
        return DER.sequence(signed, empty, DER.bitString([]))
    }

    static func seeds() -> [Seed] {
        let (short, long) = (info(Array(4...68)), info(Array(0...255)))
        return [
            Seed(name: "key", bytes: short), Seed(name: "version-1", bytes: certificate(short)),
            Seed(name: "version-3", bytes: certificate(long, version: DER.element(0xA0, DER.integer([2])))),
        ]
    }
}

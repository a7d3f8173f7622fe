@testable import TransportSecurity

// What a token host reads on a direct channel, where anyone on the network can alter the stream. Sealed data comes out
// unchanged however the stream is cut, and nothing else comes out.

enum TLSRecordsTarget: FuzzTarget {
    static let longestInput = 4096

    static func check(_ input: [UInt8]) {
        var reader = InputReader(input)
        let suite = CipherSuite.allCases[reader.number(below: CipherSuite.allCases.count)]
        let cuts = (0..<4).map { _ in 1 + reader.number(below: 64) }
        let data = reader.remainder()
        let key = [UInt8](repeating: 7, count: suite.keyBytes + CipherSuite.nonceBytes)
        let ciphers = key.withUnsafeBytes { key in
            [true, false].compactMap { RecordCipher(suite, key, sequence: 0, encrypts: $0) }
        }
        var stream: [UInt8] = []
        for piece in pieces(of: data, cuts.reversed()) {
            var record = [UInt8](repeating: 0, count: RecordWriter.sealedBytes(for: piece.count))
            let isSealed = piece.withUnsafeBytes { piece in
                record.withUnsafeMutableBytes { RecordWriter(ciphers[0]).seal(piece, into: $0) }
            }
            hold(isSealed, "data cannot be sealed")
            stream += record
        }
        var (records, output) = (RecordReader(ciphers[1]), [UInt8]())
        for piece in pieces(of: stream, cuts) + pieces(of: data, cuts) {
            var bytes = Array(piece)
            guard (try? records.open(&bytes)) != nil else { break }
            output += bytes
        }
        hold(output == data, "the output is not what was sealed")
    }

    static func seeds() throws -> [Seed] {
        let cuts: [UInt8] = [3, 1, 60, 7]
        return [
            Seed(name: "forged", bytes: [0] + cuts + [23, 3, 3, 0, 17] + [UInt8](repeating: 0, count: 17)),
            Seed(name: "too-short", bytes: [1] + cuts + [23, 3, 3, 0, 1, 0]),
            Seed(name: "too-long", bytes: [2] + cuts + [23, 3, 3, 255, 255]),
        ]
    }
}

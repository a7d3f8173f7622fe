import ClusterModel

// Cheap, insecure replacements for the mechanisms. A result depends on the key and the input, but not on how the input
// was divided into pieces. A key's value is one number.

enum ToyCryptography {
    static let blockBytes = 16

    static func mix(_ left: UInt64, _ right: UInt64) -> UInt64 {
        var generator = SeededGenerator(seed: left &* 0x100_0000_01B3 ^ right)
        return generator.next()
    }

    static func bytes(_ value: UInt64) -> [UInt8] { withUnsafeBytes(of: value) { Array($0) } }

    /// Reads the first eight bytes.
    static func number(_ bytes: [UInt8]) -> UInt64 {
        bytes.prefix(8).reversed().reduce(0) { $0 << 8 | UInt64($1) }
    }

    /// Pseudorandom bytes. No two pieces of them begin alike, which shows a token host that a piece is repeated.
    static func message(count: Int, seed: UInt64) -> [UInt8] {
        var generator = SeededGenerator(seed: seed)
        return (0...count / 8).map { _ in generator.next() }.withUnsafeBytes { Array($0.prefix(count)) }
    }

    /// Encrypts or decrypts the part of a message that begins at `offset`.
    static func cipher(_ input: [UInt8], key: UInt64, offset: Int = 0) -> [UInt8] {
        input.indices.map { input[$0] ^ UInt8(truncatingIfNeeded: mix(key, UInt64(offset + $0))) }
    }

    static func mac(_ input: [UInt8], key: UInt64) -> [UInt8] {
        var hash = Hash()
        hash.add(input)
        return hash.result(key: key)
    }

    /// The value of a derived or unwrapped key.
    static func derive(from key: UInt64, _ data: [UInt8]) -> UInt64 { mix(key, number(data)) }

    /// Padding is valid if the plaintext begins with these bytes.
    static let padding = [UInt8](repeating: 2, count: 8)

    struct Hash {
        private var state: UInt64 = 0
        private var count = 0
        private var nextSample = 0

        /// Long input is only sampled, which still detects a missing, repeated or misplaced piece.
        mutating func add(_ piece: [UInt8]) {
            while nextSample < count + piece.count {
                state = mix(state, UInt64(piece[nextSample - count]))
                nextSample += nextSample < 128 ? 1 : 2_039
            }
            count += piece.count
        }

        func result(key: UInt64) -> [UInt8] { bytes(mix(key, state)) + bytes(mix(key, UInt64(count))) }
    }
}

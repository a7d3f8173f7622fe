import TransportSecurity

// The first bytes on a node's port for applications, which anyone on the network can send or alter. A genuine hello of
// a direct channel is verified however it is fragmented, and nothing else is.

enum ChannelHellosTarget: FuzzTarget {
    static let longestInput: Int = 4096
    private static let client: ChannelContext? = try? ChannelContext(role: .client)
    private static let server: ChannelContext? = try? ChannelContext(role: .server)
    /// TLS does not authenticate the header of a ClientHello's record.
    private static let headerBytes: Int = 5

    static func check(_ input: [UInt8]) {
        var reader = InputReader(input)
        let cuts = (0..<4).map { _ in 1 + reader.number(below: 64) }
        let data = reader.remainder()
        guard let client, let key = PreSharedKey.random(),
            let engine = try? TLSEngine(context: client, key: key),
            (try? engine.receive(UnsafeRawBufferPointer(start: nil, count: 0))) != nil
        else { return hold(false, "a hello cannot be created") }
        let hello = engine.takeCiphertext(upTo: longestInput)
        var altered = hello
        for (index, mask) in zip(headerBytes..<hello.count, data) { altered[index] ^= mask }
        hold(
            isVerified(pieces(of: altered, cuts), key) == (altered == hello),
            "a genuine hello is rejected, or an altered one is verified")
        hold(!isVerified(pieces(of: data, cuts), key), "a hello is verified without the key")
    }

    private static func isVerified(_ pieces: [ArraySlice<UInt8>], _ key: PreSharedKey) -> Bool {
        // Every identity is known, so that more inputs reach the check of the secret.
        guard let server, let verifier = try? HelloVerifier(context: server, findKey: { _ in key }) else {
            return false
        }
        for piece in pieces {
            switch verifier.receive(piece) {
            case .incomplete: continue
            case .verified: return true
            case .otherProtocol, .unknownKey, .rejected: return false
            }
        }
        return false
    }

    static func seeds() throws -> [Seed] {
        let cuts: [UInt8] = [3, 1, 60, 7]
        return [
            Seed(name: "genuine", bytes: cuts + [UInt8](repeating: 0, count: 320)),
            Seed(name: "altered", bytes: cuts + [UInt8](repeating: 0, count: 20) + [1]),
            Seed(name: "too-short", bytes: cuts + [22, 3, 1, 0, 4, 1, 0, 0, 0]),
            Seed(name: "too-long", bytes: cuts + [22, 3, 1, 255, 255]),
        ]
    }
}

// OpenSSL cannot move a connection to another process. A node therefore verifies a copy of a channel's ClientHello in
// a temporary connection, whose output is discarded, and leaves the real handshake to the token host.

/// Classifies the first bytes of a connection, however they are fragmented.
package struct HelloVerifier {
    package enum Verdict {
        case incomplete
        /// The connection is not a direct channel, and may not even be TLS.
        case otherProtocol
        case unknownKey
        /// The hello names a known key, but its sender does not have it, or it is unacceptable for another reason.
        case rejected(LinkFailure)
        case verified(PreSharedKey)
    }

    private let handshake: ChannelHandshake
    private let engine: TLSEngine

    /// - Parameter context: Has the server's role.
    package init(context: ChannelContext, findKey: @escaping (_ identity: [UInt8]) -> PreSharedKey?)
        throws(LinkFailure)
    {
        handshake = ChannelHandshake(findKey: findKey)
        engine = try TLSEngine(context: context, handshake: handshake)
    }

    /// Takes the next bytes. Call it again only after `.incomplete`.
    package func receive(_ bytes: ArraySlice<UInt8>) -> Verdict {
        var failure: LinkFailure?
        bytes.withUnsafeBytes { bytes in
            do throws(LinkFailure) { try engine.receive(bytes) } catch { failure = error }
        }
        guard handshake.isChannel else {
            return failure == nil && !engine.isClosedByPeer ? .incomplete : .otherProtocol
        }
        guard let key = handshake.key else { return .unknownKey }
        guard failure == nil, engine.usesPreSharedKey else { return .rejected(failure ?? .helloMalformed) }
        return .verified(key)
    }
}

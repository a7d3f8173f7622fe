// TLS as a machine without I/O: ciphertext from the network goes in, plaintext comes out, and the other
// way round. OpenSSL is given two memory buffers ("BIOs") in place of a socket, so it never waits and
// never cares which thread calls it, which fits Dispatch queues. The owner moves the bytes. An engine is
// used by one queue at a time. Source: OpenSSL 3.0 manual, BIO_s_mem(3), SSL_set0_rbio(3); RFC 8446.

import COpenSSL
import ClusterModel

/// One TLS connection without a socket.
package final class TLSEngine {
    /// Who speaks first.
    package enum Role { case client, server }

    private let ssl: OpaquePointer
    /// Ciphertext from the peer, for OpenSSL to read.
    private let incoming: OpaquePointer
    /// Ciphertext that OpenSSL wrote, for the peer.
    private let outgoing: OpaquePointer
    /// True once both sides' keys stand. With TLS 1.3 a client is here before the server has judged
    /// the client's certificate.
    package private(set) var isHandshakeComplete = false
    package private(set) var isClosedByPeer = false
    /// Set during the handshake of a direct channel. OpenSSL's callbacks reach it through an unretained pointer.
    private var channelHandshake: ChannelHandshake?

    private static let chunkBytes = 16 * 1024

    /// A connection that has not begun.
    /// - Parameter protocolName: What a client offers to speak over it (ALPN, RFC 7301); nil: nothing is said about
    ///   that.
    /// - Throws: `.tlsFailed` when OpenSSL has no memory left.
    package convenience init(context: TLSContext, role: Role, protocolName: String? = nil) throws(LinkFailure)
    {
        defer { withExtendedLifetime(context) {} }
        try self.init(context.pointer, role: role, protocolName: protocolName)
    }

    /// One end of a direct channel that has not begun.
    package convenience init(context: ChannelContext, key: PreSharedKey) throws(LinkFailure) {
        try self.init(context: context, handshake: ChannelHandshake(key: key))
    }

    convenience init(context: ChannelContext, handshake: ChannelHandshake) throws(LinkFailure) {
        defer { withExtendedLifetime(context) {} }
        try self.init(context.pointer, role: context.role, protocolName: TLSPolicy.channelProtocol)
        channelHandshake = handshake
        guard SSL_set_ex_data(ssl, 0, Unmanaged.passUnretained(handshake).toOpaque()) == 1 else {
            throw .tlsFailed("out of memory")
        }
    }

    private init(_ context: OpaquePointer, role: Role, protocolName: String?) throws(LinkFailure) {
        OpenSSLErrors.clear()
        guard let ssl = SSL_new(context) else {
            throw .tlsFailed(OpenSSLErrors.text(of: OpenSSLErrors.first()))
        }
        guard let incoming = BIO_new(BIO_s_mem()), let outgoing = BIO_new(BIO_s_mem()) else {
            SSL_free(ssl)
            throw .tlsFailed("out of memory")
        }
        self.ssl = ssl
        self.incoming = incoming
        self.outgoing = outgoing
        SSL_set0_rbio(ssl, incoming)
        SSL_set0_wbio(ssl, outgoing)
        switch role {
        case .client: SSL_set_connect_state(ssl)
        case .server: SSL_set_accept_state(ssl)
        }
        if let protocolName {
            let list = [UInt8(clamping: protocolName.utf8.count)] + protocolName.utf8
            guard SSL_set_alpn_protos(ssl, list, UInt32(list.count)) == 0 else {
                throw .tlsFailed("out of memory")
            }
        }
    }

    // Frees both BIOs too: the SSL owns them since SSL_set0_rbio and SSL_set0_wbio.
    deinit { SSL_free(ssl) }

    /// Both ends have agreed on a pre-shared key. OpenSSL reports that as a reused session.
    var usesPreSharedKey: Bool { SSL_session_reused(ssl) == 1 }

    /// After `readPlaintext`, whether OpenSSL holds a part of the next record.
    package var hasPartialRecord: Bool { SSL_has_pending(ssl) == 1 }

    /// Takes in ciphertext and moves the handshake on. Call with no bytes to begin as a client.
    /// - Throws: the failure that ends this connection; `takeCiphertext` may then still hold an alert.
    package func receive(_ ciphertext: UnsafeRawBufferPointer) throws(LinkFailure) {
        if let base = ciphertext.baseAddress, !ciphertext.isEmpty {
            let taken = BIO_write(incoming, base, Int32(ciphertext.count))
            guard Int(taken) == ciphertext.count else { throw .tlsFailed("out of memory") }
        }
        guard !isHandshakeComplete else { return }
        OpenSSLErrors.clear()
        let result = SSL_do_handshake(ssl)
        guard result == 1 else { return try judge(result) }
        if channelHandshake != nil {
            // openssl.cnf can add certificates and trust anchors to every context.
            guard usesPreSharedKey else { throw .tlsFailed("the peer did not use the pre-shared key") }
            SSL_set_ex_data(ssl, 0, nil)
            channelHandshake = nil
        }
        isHandshakeComplete = true
    }

    /// Appends all plaintext that has become readable to `output`.
    /// - Throws: the failure that ends this connection. A proper end by the peer isn't thrown; it sets
    ///   `isClosedByPeer`.
    package func readPlaintext(into output: inout [UInt8]) throws(LinkFailure) {
        try readPlaintext { output.append(contentsOf: $0) }
    }

    /// The same in pieces. `consume` may take a piece's storage; what it leaves is erased.
    package func readPlaintext(_ consume: (inout [UInt8]) -> Void) throws(LinkFailure) {
        guard isHandshakeComplete else { return }
        while !isClosedByPeer {
            OpenSSLErrors.clear()
            var result: Int32 = 0
            let expected = Int(BIO_ctrl_pending(incoming)) + Int(SSL_pending(ssl)) + 1
            var chunk = [UInt8](unsafeUninitializedCapacity: min(expected, TLSEngine.chunkBytes)) {
                buffer, count in
                result = SSL_read(ssl, buffer.baseAddress, Int32(buffer.count))
                count = max(0, Int(result))
            }
            if result > 0 {
                consume(&chunk)
                if !chunk.isEmpty {
                    chunk.withUnsafeMutableBytes { OPENSSL_cleanse($0.baseAddress, $0.count) }
                }
                if BIO_ctrl_pending(incoming) == 0, SSL_has_pending(ssl) == 0 { return }
            } else {
                try judge(result)
                if !isClosedByPeer { return }
            }
        }
    }

    /// Encrypts `plaintext`; the result waits in `takeCiphertext`. Only after the handshake.
    package func write(_ plaintext: ArraySlice<UInt8>) throws(LinkFailure) {
        var rest = plaintext
        while !rest.isEmpty {
            OpenSSLErrors.clear()
            let result = rest.withUnsafeBytes { SSL_write(ssl, $0.baseAddress, Int32($0.count)) }
            guard result > 0 else {
                try judge(result)
                throw .tlsFailed("write refused")
            }
            rest = rest.dropFirst(Int(result))
        }
    }

    /// Ciphertext that waits to be sent, in bytes.
    package var pendingCiphertextBytes: Int { Int(BIO_ctrl_pending(outgoing)) }

    /// Takes out at most `limit` bytes of ciphertext to be sent.
    package func takeCiphertext(upTo limit: Int) -> [UInt8] {
        let wanted = min(limit, pendingCiphertextBytes)
        guard wanted > 0 else { return [] }
        return [UInt8](unsafeUninitializedCapacity: wanted) { buffer, count in
            count = max(0, Int(BIO_read(outgoing, buffer.baseAddress, Int32(wanted))))
        }
    }

    /// Queues the notice that we close; the peer then knows that nothing was cut off.
    package func close() {
        guard isHandshakeComplete else { return }
        OpenSSLErrors.clear()
        _ = SSL_shutdown(ssl)
    }

    /// Whom the peer's certificate names; the chain was verified by the handshake.
    /// - Parameter isNode: Take nodes only.
    /// - Throws: `.certificateMissing`, `.certificateRejected`, `.nodeIdentityMissing`, `.otherCluster`.
    package func peerName(
        in clusterName: String, isNode: Bool = false
    ) throws(LinkFailure) -> CertificateName.Holder {
        guard let certificate = SSL_get1_peer_certificate(ssl) else { throw .certificateMissing }
        defer { X509_free(certificate) }
        let verdict = Int(SSL_get_verify_result(ssl))
        guard verdict == Int(X509_V_OK) else {
            throw .certificateRejected(OpenSSLErrors.fault(of: verdict))
        }
        guard !isNode || COpenSSL_serves_both_roles(certificate) == 1 else {
            throw .certificateRejected(.wrongPurpose)
        }
        guard let name = PeerCertificate.name(in: certificate) else { throw .nodeIdentityMissing }
        if isNode, case .client = name.holder { throw .nodeIdentityMissing }
        guard name.clusterName == clusterName else { throw .otherCluster(name.clusterName) }
        return name.holder
    }

    /// The peer's certificate, once the handshake is complete.
    package var peerCertificate: CertificateID? {
        guard let certificate = SSL_get1_peer_certificate(ssl) else { return nil }
        defer { X509_free(certificate) }
        return PeerCertificate.id(of: certificate)
    }

    /// When the first certificate of the peer's verified chain expires, in seconds since 1970.
    package var peerExpiry: Int64? {
        guard let chain = SSL_get0_verified_chain(ssl) else { return nil }
        return (0..<OPENSSL_sk_num(chain)).compactMap { index in
            OPENSSL_sk_value(chain, index).map { CertificateValidity.end(of: OpaquePointer($0)) }
        }.min()
    }

    /// Sorts the outcome of a call that didn't succeed: waiting for bytes is no failure.
    private func judge(_ result: Int32) throws(LinkFailure) {
        switch SSL_get_error(ssl, result) {
        case SSL_ERROR_WANT_READ, SSL_ERROR_WANT_WRITE: return
        case SSL_ERROR_ZERO_RETURN: isClosedByPeer = true
        default: throw OpenSSLErrors.tlsFailure(verifyResult: Int(SSL_get_verify_result(ssl)))
        }
    }
}

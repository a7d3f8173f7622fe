import COpenSSL

// The TLS settings of direct channels: a pre-shared key with an ephemeral key exchange. The context has neither a
// certificate nor a trust anchor, so no handshake can succeed without the key.
// Source: OpenSSL 3.0 manual, SSL_CTX_set_psk_use_session_callback(3), SSL_CTX_set_psk_find_session_callback(3).

/// Serves any number of channels in one role.
// Sendable: the SSL_CTX does not change after `init`, and OpenSSL allows several threads to create connections from it.
package final class ChannelContext: @unchecked Sendable {
    let pointer: OpaquePointer
    let role: TLSEngine.Role

    package init(role: TLSEngine.Role) throws(LinkFailure) {
        OpenSSLErrors.clear()
        guard let context = SSL_CTX_new(TLS_method()) else {
            throw .tlsFailed(OpenSSLErrors.text(of: OpenSSLErrors.first()))
        }
        pointer = context
        self.role = role
        SSL_CTX_set_security_level(context, TLSPolicy.openSSLSecurityLevel)
        COpenSSL_forbid_resumption(context)
        COpenSSL_set_channel_options(context)
        guard TLSContext.setVersion(of: context),
            SSL_CTX_set_ciphersuites(context, TLSPolicy.channelCipherSuite.name) == 1
        else { throw .tlsFailed(OpenSSLErrors.text(of: OpenSSLErrors.first())) }
        switch role {
        case .client: configureClient()
        case .server: configureServer()
        }
    }

    deinit { SSL_CTX_free(pointer) }

    /// Call before any other use of OpenSSL in a process where foreign code may call exit(3). OpenSSL would otherwise
    /// free its state while other threads still serve channels.
    package static func disableCleanupAtExit() { OPENSSL_init_crypto(UInt64(OPENSSL_INIT_NO_ATEXIT), nil) }

    private func configureClient() {
        SSL_CTX_set_verify(pointer, SSL_VERIFY_PEER, nil)
        SSL_CTX_set_psk_use_session_callback(pointer) { ssl, _, identity, length, session in
            guard let ssl, let created = ChannelHandshake.of(ssl)?.key?.createSession(for: ssl) else {
                return 0
            }
            var count: UInt32 = 0
            identity?.pointee = SSL_SESSION_get_id(created, &count)
            length?.pointee = Int(count)
            session?.pointee = created
            return 1
        }
    }

    private func configureServer() {
        // This runs before any cryptography, so a connection of another protocol costs little.
        SSL_CTX_set_client_hello_cb(
            pointer,
            { ssl, alert, _ in
                guard let ssl, ChannelHandshake.of(ssl)?.checkProtocol(of: ssl) == true else {
                    alert?.pointee = SSL_AD_NO_APPLICATION_PROTOCOL
                    return SSL_CLIENT_HELLO_ERROR
                }
                return SSL_CLIENT_HELLO_SUCCESS
            }, nil)
        // The list is known to hold one name, after its length.
        SSL_CTX_set_alpn_select_cb(
            pointer,
            { _, selected, length, offered, _, _ in
                selected?.pointee = offered?.successor()
                length?.pointee = offered?.pointee ?? 0
                return SSL_TLSEXT_ERR_OK
            }, nil)
        // Only the first identity counts, because an unknown one ends the handshake.
        SSL_CTX_set_psk_find_session_callback(pointer) { ssl, identity, length, session in
            guard let ssl, let handshake = ChannelHandshake.of(ssl) else { return 0 }
            handshake.key = handshake.findKey(Array(UnsafeBufferPointer(start: identity, count: length)))
            guard let created = handshake.key?.createSession(for: ssl) else { return 0 }
            session?.pointee = created
            return 1
        }
    }
}

/// What OpenSSL's callbacks know about one connection. Its engine keeps it until the handshake is complete.
final class ChannelHandshake {
    /// The key that the client offers. OpenSSL verifies afterwards that the client has it.
    fileprivate(set) var key: PreSharedKey?
    /// A server has read a ClientHello whose only protocol is `TLSPolicy.channelProtocol`.
    private(set) var isChannel: Bool = false
    fileprivate let findKey: ([UInt8]) -> PreSharedKey?

    init(key: PreSharedKey) {
        self.key = key
        findKey = { $0 == key.identity ? key : nil }
    }

    init(findKey: @escaping (_ identity: [UInt8]) -> PreSharedKey?) { self.findKey = findKey }

    fileprivate static func of(_ ssl: OpaquePointer) -> ChannelHandshake? {
        SSL_get_ex_data(ssl, 0).map { Unmanaged<ChannelHandshake>.fromOpaque($0).takeUnretainedValue() }
    }

    fileprivate func checkProtocol(of ssl: OpaquePointer) -> Bool {
        let name = Array(TLSPolicy.channelProtocol.utf8)
        let expected: [UInt8] = [0, UInt8(name.count + 1), UInt8(name.count)] + name
        let type = UInt32(TLSEXT_TYPE_application_layer_protocol_negotiation)
        var (start, count): (UnsafePointer<UInt8>?, Int) = (nil, 0)
        isChannel =
            SSL_client_hello_get0_ext(ssl, type, &start, &count) == 1
            && UnsafeBufferPointer(start: start, count: count).elementsEqual(expected)
        return isChannel
    }
}

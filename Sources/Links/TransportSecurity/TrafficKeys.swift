// OpenSSL cannot move a connection to another process. So, as for kernel TLS, it performs the handshake, and the
// connection's traffic keys (RFC 8446 §7.3) go to whoever protects the records. They reveal nothing about the
// certificate's key or any other connection.

#if !hasFeature(Embedded)
    import COpenSSL

    /// A TLS 1.3 cipher suite, by the second byte of its number.
    enum CipherSuite: UInt8, CaseIterable {
        case aes128GCM = 1
        case aes256GCM, chaCha20Poly1305

        static let nonceBytes = 12

        var keyBytes: Int { self == .aes128GCM ? 16 : 32 }
        var digestName: String { self == .aes256GCM ? "SHA384" : "SHA256" }

        var cipherName: String {
            switch self {
            case .aes128GCM: "AES-128-GCM"
            case .aes256GCM: "AES-256-GCM"
            case .chaCha20Poly1305: "ChaCha20-Poly1305"
            }
        }
    }

    /// The encoded keys of a server: the suite, the client's key and IV, and its own key and IV.
    package enum TrafficKeys {
        /// The server's record protection after the client's first record; nil if the keys are unusable.
        package static func resume(_ keys: UnsafeRawBufferPointer) -> (RecordReader, RecordWriter)? {
            guard let suite = keys.first.flatMap(CipherSuite.init) else { return nil }
            let size = suite.keyBytes + CipherSuite.nonceBytes
            guard keys.count > 2 * size,
                let reading = RecordCipher(suite, .init(rebasing: keys[1...]), sequence: 1, encrypts: false),
                let writing = RecordCipher(
                    suite, .init(rebasing: keys[(1 + size)...]), sequence: 0, encrypts: true)
            else { return nil }
            return (RecordReader(reading), RecordWriter(writing))
        }

        /// Call before any other use of OpenSSL in a process that writes records from an exit handler.
        package static func keepUsableDuringExit() {
            OPENSSL_init_crypto(UInt64(OPENSSL_INIT_NO_ATEXIT), nil)
        }
    }

    extension TLSContext {
        /// Lets servers negotiate `TLSPolicy.channelProtocol` and export such connections. Call before the first one.
        package func acceptChannels() {
            SSL_CTX_set_alpn_select_cb(
                pointer,
                { _, selected, length, offered, count, _ in
                    let name = TLSPolicy.channelProtocol.utf8
                    let list = UnsafeBufferPointer(start: offered, count: Int(count))
                    guard list.elementsEqual([UInt8(name.count)] + name) else { return SSL_TLSEXT_ERR_NOACK }
                    selected?.pointee = offered?.successor()
                    length?.pointee = UInt8(name.count)
                    return SSL_TLSEXT_ERR_OK
                }, nil)
            // OpenSSL has no other interface to the traffic secrets. Nothing is logged.
            SSL_CTX_set_keylog_callback(pointer) { ssl, line in
                guard let engine = SSL_get_ex_data(ssl, 0), let line else { return }
                Unmanaged<TLSEngine>.fromOpaque(engine).takeUnretainedValue().keepSecret(in: line)
            }
        }
    }

    extension TLSEngine {
        /// A server has negotiated `TLSPolicy.channelProtocol`.
        package var isChannel: Bool {
            var (name, length): (UnsafePointer<UInt8>?, UInt32) = (nil, 0)
            SSL_get0_alpn_selected(pointer, &name, &length)
            return length > 0
        }

        /// The keys for `TrafficKeys.resume`, which the caller wipes. Nothing may be sent from this engine afterwards.
        /// Nil if it has written a record with them, because the new owner would repeat its nonce.
        package func exportKeys() -> [UInt8]? {
            defer { wipeSecrets() }
            guard isHandshakeComplete, !hasWrittenRecords, let cipher = SSL_get_current_cipher(pointer),
                let suite = CipherSuite(
                    rawValue: UInt8(truncatingIfNeeded: SSL_CIPHER_get_protocol_id(cipher)))
            else { return nil }
            var keys = [suite.rawValue]
            keys.reserveCapacity(1 + 2 * (suite.keyBytes + CipherSuite.nonceBytes))
            let isComplete = [secrets.client, secrets.server].allSatisfy {
                suite.expand($0, label: "key", count: suite.keyBytes, into: &keys)
                    && suite.expand($0, label: "iv", count: CipherSuite.nonceBytes, into: &keys)
            }
            return isComplete ? keys : nil
        }

        /// - Parameter line: `LABEL CLIENT_RANDOM SECRET`, the last two in hexadecimal.
        fileprivate func keepSecret(in line: UnsafePointer<CChar>) {
            guard isChannel, let space = strrchr(line, Int32(UInt8(ascii: " "))) else { return }
            func has(_ label: String) -> Bool { strncmp(line, label, label.utf8.count) == 0 }
            func secret() -> [UInt8] {
                [UInt8](unsafeUninitializedCapacity: Int(EVP_MAX_MD_SIZE)) { buffer, count in
                    if OPENSSL_hexstr2buf_ex(buffer.baseAddress, buffer.count, &count, space + 1, 0) != 1 {
                        count = 0
                    }
                }
            }
            if has("CLIENT_TRAFFIC_SECRET_0 ") { secrets.client = secret() }
            if has("SERVER_TRAFFIC_SECRET_0 ") { secrets.server = secret() }
        }
    }

    extension CipherSuite {
        /// HKDF-Expand-Label with an empty context (RFC 8446 §7.1). Keys and IVs need only its first block.
        fileprivate func expand(_ secret: [UInt8], label: String, count: Int, into output: inout [UInt8])
            -> Bool
        {
            let name = Array("tls13 \(label)".utf8)
            let input: [UInt8] = [0, UInt8(count), UInt8(name.count)] + name + [0, 1]
            var block = [UInt8](repeating: 0, count: Int(EVP_MAX_MD_SIZE))
            defer { OPENSSL_cleanse(&block, block.count) }
            guard !secret.isEmpty,
                EVP_Q_mac(
                    nil, "HMAC", nil, digestName, nil, secret, secret.count, input, input.count, &block,
                    block.count,
                    nil) != nil
            else { return false }
            output += block.prefix(count)
            return true
        }
    }
#endif

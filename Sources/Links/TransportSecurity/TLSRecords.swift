// The TLS 1.3 record layer (RFC 8446 §5) for a connection that is resumed from its `TrafficKeys`. It carries only
// application data: an alert or a KeyUpdate ends the connection. The two directions share no state.

#if !hasFeature(Embedded)
    import COpenSSL

    private enum Record {
        static let headerBytes = 5
        static let tagBytes = 16
        static let contentBytes = 1 << 14
        static let ciphertextBytes = contentBytes + 256
        static let applicationData: UInt8 = 23
    }

    /// The AEAD of one direction.
    final class RecordCipher {
        private let context: OpaquePointer
        private let iv: (high: UInt32, low: UInt64)
        private let encrypts: Bool
        private var sequence: UInt64

        /// - Parameter material: Begins with the key and the IV.
        init?(_ suite: CipherSuite, _ material: UnsafeRawBufferPointer, sequence: UInt64, encrypts: Bool) {
            guard let context = EVP_CIPHER_CTX_new() else { return nil }
            self.context = context
            self.sequence = sequence
            self.encrypts = encrypts
            iv = (
                material.loadUnaligned(fromByteOffset: suite.keyBytes, as: UInt32.self),
                material.loadUnaligned(fromByteOffset: suite.keyBytes + 4, as: UInt64.self)
            )
            guard let cipher = EVP_CIPHER_fetch(nil, suite.cipherName, nil) else { return nil }
            defer { EVP_CIPHER_free(cipher) }
            guard EVP_CipherInit_ex(context, cipher, nil, material.baseAddress, nil, encrypts ? 1 : 0) == 1
            else { return nil }
        }

        deinit { EVP_CIPHER_CTX_free(context) }

        /// Encrypts or decrypts the next record in place.
        /// - Parameter count: The bytes between the header and the tag.
        fileprivate func apply(to record: UnsafeMutableRawPointer, count: Int) -> Bool {
            let (body, tag) = (record + Record.headerBytes, record + Record.headerBytes + count)
            // The first member only aligns the last.
            let nonce: (UInt32, UInt32, UInt64) = (0, iv.high, iv.low ^ sequence.bigEndian)
            sequence += 1
            var written: Int32 = 0
            return withUnsafePointer(to: nonce) {
                EVP_CipherInit_ex(context, nil, nil, nil, UnsafeRawPointer($0) + 4, -1) == 1
            }
                && (encrypts
                    || EVP_CIPHER_CTX_ctrl(context, EVP_CTRL_AEAD_SET_TAG, Int32(Record.tagBytes), tag) == 1)
                && EVP_CipherUpdate(context, nil, &written, record, Int32(Record.headerBytes)) == 1
                && EVP_CipherUpdate(context, body, &written, body, Int32(count)) == 1
                && EVP_CipherFinal_ex(context, tag, &written) == 1
                && (!encrypts
                    || EVP_CIPHER_CTX_ctrl(context, EVP_CTRL_AEAD_GET_TAG, Int32(Record.tagBytes), tag) == 1)
        }
    }

    /// Decrypts a stream of records, however it is cut into pieces. It must not be used after an error.
    package struct RecordReader {
        private let cipher: RecordCipher
        /// The beginning of the next record.
        private var partial: [UInt8] = []

        init(_ cipher: RecordCipher) { self.cipher = cipher }

        package var bufferedBytes: Int { partial.count }

        /// Replaces ciphertext with the content of the records that it completes.
        package mutating func open(_ bytes: inout [UInt8]) throws(LinkFailure) {
            if !partial.isEmpty { bytes = exchange(&partial, with: []) + bytes }
            let count: Int = try bytes.withUnsafeMutableBufferPointer { buffer throws(LinkFailure) in
                guard let start = buffer.baseAddress else { return 0 }
                var (offset, count) = (0, 0)
                defer { (start + count).update(repeating: 0, count: buffer.count - count) }
                while buffer.count - offset >= Record.headerBytes {
                    let length = Int(buffer[offset + 3]) << 8 | Int(buffer[offset + 4])
                    guard buffer[offset] == Record.applicationData,
                        (Record.tagBytes + 1...Record.ciphertextBytes).contains(length)
                    else { throw .notTLS }
                    guard buffer.count - offset >= Record.headerBytes + length else { break }
                    let content = try open(record: start + offset, count: length - Record.tagBytes)
                    (start + count).update(from: start + offset + Record.headerBytes, count: content)
                    count += content
                    offset += Record.headerBytes + length
                }
                partial = Array(buffer[offset...])
                return count
            }
            bytes.removeLast(bytes.count - count)
        }

        /// Returns the length of the content, which is followed by its type and any number of zeros.
        private func open(record: UnsafeMutablePointer<UInt8>, count: Int) throws(LinkFailure) -> Int {
            guard cipher.apply(to: record, count: count) else { throw .tlsFailed("bad record MAC") }
            let inner = UnsafeBufferPointer(start: record + Record.headerBytes, count: count)
            guard let end = inner.lastIndex(where: { $0 != 0 }), inner[end] == Record.applicationData
            else { throw .closedByPeer }
            return end
        }
    }

    /// Encrypts data as records, which must be sent in the same order.
    package struct RecordWriter {
        private let cipher: RecordCipher

        init(_ cipher: RecordCipher) { self.cipher = cipher }

        /// The size of the records for this much data.
        package static func sealedBytes(for count: Int) -> Int {
            let records = (count + Record.contentBytes - 1) / Record.contentBytes
            return count + records * (Record.headerBytes + 1 + Record.tagBytes)
        }

        /// Allocates no memory. After a failure, the output may contain plaintext.
        /// - Parameter output: Has room for `sealedBytes`.
        package func seal(_ data: UnsafeRawBufferPointer, into output: UnsafeMutableRawBufferPointer) -> Bool
        {
            guard output.count >= Self.sealedBytes(for: data.count), let source = data.baseAddress,
                var record = output.baseAddress?.assumingMemoryBound(to: UInt8.self)
            else { return data.isEmpty }
            var offset = 0
            while offset < data.count {
                let count = min(data.count - offset, Record.contentBytes)
                let length = count + 1 + Record.tagBytes
                (record[0], record[1], record[2]) = (Record.applicationData, 3, 3)
                (record[3], record[4]) = (UInt8(length >> 8), UInt8(length & 0xFF))
                memcpy(record + Record.headerBytes, source + offset, count)
                record[Record.headerBytes + count] = Record.applicationData
                guard cipher.apply(to: record, count: count + 1) else { return false }
                offset += count
                record += Record.headerBytes + length
            }
            return true
        }
    }
#endif

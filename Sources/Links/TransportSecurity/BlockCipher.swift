// One block of AES or triple DES, with which a node verifies a key component's check value as soon as it is entered.

#if !hasFeature(Embedded)
    import COpenSSL
    import ClusterModel

    extension KeyAlgorithm {
        /// The encryption of one block; empty if the lengths do not fit the algorithm.
        package func encrypt(block: [UInt8], key: [UInt8]) -> [UInt8] {
            let cipher =
                switch self {
                case .aes128: EVP_aes_128_ecb()
                case .aes192: EVP_aes_192_ecb()
                case .aes256: EVP_aes_256_ecb()
                case .desEDE2: EVP_des_ede_ecb()
                case .desEDE3: EVP_des_ede3_ecb()
                }
            let context = EVP_CIPHER_CTX_new()
            defer { EVP_CIPHER_CTX_free(context) }
            var output = [UInt8](repeating: 0, count: 2 * blockBytes)
            var count: Int32 = 0
            guard key.count == keyBytes, block.count == blockBytes,
                EVP_EncryptInit_ex(context, cipher, nil, key, nil) == 1,
                EVP_EncryptUpdate(context, &output, &count, block, Int32(block.count)) == 1
            else { return [] }
            return Array(output.prefix(Int(count)))
        }
    }
#endif

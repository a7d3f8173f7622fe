internal import CGFShare
internal import COpenSSL

// Shamir's secret sharing over GF(256), compatible with gfsplit(1) and gfcombine(1).

package enum SecretSharing {
    private static let setUp: Void = CGFShare_set_random { buffer, count in
        // The callback cannot report an error, and shares made without randomness would reveal the secret.
        guard RAND_priv_bytes(buffer, Int32(count)) == 1 else { abort() }
    }

    /// Shares numbered from 1, of which any `threshold` give the secret.
    package static func split(_ secret: [UInt8], into count: UInt8, threshold: UInt8) throws(RecoveryError)
        -> [UInt8: [UInt8]]
    {
        setUp
        guard threshold >= 2, threshold <= count else { throw RecoveryError("the threshold is out of range") }
        var numbers = Array(1...count)
        guard let context = gfshare_ctx_init_enc(&numbers, UInt32(count), threshold, UInt32(secret.count))
        else {
            throw RecoveryError("the key cannot be split")
        }
        defer { gfshare_ctx_free(context) }
        var secret = secret
        defer { secret.erase() }
        gfshare_ctx_enc_setsecret(context, &secret)
        var shares: [UInt8: [UInt8]] = [:]
        for number in numbers {
            var share = [UInt8](repeating: 0, count: secret.count)
            gfshare_ctx_enc_getshare(context, number - 1, &share)
            shares[number] = share
        }
        return shares
    }

    /// Too few shares give random bytes, so the caller must check the result.
    package static func combine(_ shares: [UInt8: [UInt8]]) throws(RecoveryError) -> [UInt8] {
        setUp
        var numbers = shares.keys.sorted()
        guard let size = shares.first?.value.count, size > 0,
            shares.allSatisfy({ $0 != 0 && $1.count == size }),
            let context = gfshare_ctx_init_dec(&numbers, UInt32(numbers.count), UInt32(size))
        else { throw RecoveryError("the shares do not belong together") }
        defer { gfshare_ctx_free(context) }
        for (position, number) in numbers.enumerated() {
            var share = shares[number] ?? []
            gfshare_ctx_dec_giveshare(context, UInt8(position), &share)
            share.erase()
        }
        var secret = [UInt8](repeating: 0, count: size)
        gfshare_ctx_dec_extract(context, &secret)
        return secret
    }
}

// Whose signature it is: an ECDSA signature and what was signed leave a few possible public keys (SEC 1 v2.0 §4.1.6).
// So the public half of a private key can be had although the token tells only its curve.

import COpenSSL
import ClusterModel

/// A curve as CKA_EC_PARAMS names it. Not Sendable.
package final class EllipticCurve {
    private let group: OpaquePointer
    private let context: OpaquePointer

    /// - Parameter parameters: ECParameters in DER, usually the curve's object identifier.
    package init(parameters: [UInt8]) throws(EndpointFailure) {
        let read = parameters.withUnsafeBufferPointer { bytes in
            var start = bytes.baseAddress
            return d2i_ECPKParameters(nil, &start, bytes.count)
        }
        guard let read else { throw Self.failure("reading the parameters of an elliptic curve") }
        guard let context = BN_CTX_new() else {
            EC_GROUP_free(read)
            throw Self.failure("allocating memory")
        }
        group = read
        self.context = context
    }

    private static func failure(_ what: String) -> EndpointFailure {
        ERR_clear_error()
        return EndpointFailure(.invalidRequest, detail: "the public key: \(what) failed")
    }

    deinit {
        EC_GROUP_free(group)
        BN_CTX_free(context)
    }

    /// The public keys, as uncompressed points, whose owners may have made a signature (r and s, of equal length) of a
    /// digest.
    package func signers(of digest: [UInt8], _ signature: [UInt8]) throws(EndpointFailure) -> Set<[UInt8]> {
        BN_CTX_start(context)
        defer { BN_CTX_end(context) }
        let half = signature.count / 2
        guard let order = EC_GROUP_get0_order(group), let field = BN_CTX_get(context),
            let r = BN_CTX_get(context), let s = BN_CTX_get(context), let hash = BN_CTX_get(context),
            let x = BN_CTX_get(context), let inverse = BN_CTX_get(context),
            EC_GROUP_get_curve(group, field, nil, nil, context) == 1,
            BN_bin2bn(signature, Int32(half), r) != nil,
            BN_bin2bn(Array(signature[half...]), Int32(half), s) != nil,
            BN_bin2bn(digest, Int32(digest.count), hash) != nil
        else { throw Self.failure("reading a signature") }
        let excess = Int32(digest.count * 8) - BN_num_bits(order)
        if excess > 0 { BN_rshift(hash, hash, excess) }
        // Q = (s R - e G) / r
        guard BN_mod_inverse(inverse, r, order, context) != nil,
            BN_mod_mul(s, s, inverse, order, context) == 1,
            BN_mod_mul(hash, hash, inverse, order, context) == 1, BN_sub(hash, order, hash) == 1,
            BN_copy(x, r) != nil
        else { throw Self.failure("computing with a signature") }
        var signers: Set<[UInt8]> = []
        // r is the x of R modulo the order, which is a little less than the field on some curves.
        while BN_cmp(x, field) < 0 {
            for isOdd: Int32 in 0...1 {
                if let signer = signer(x, isOdd: isOdd, hash, s) { signers.insert(signer) }
            }
            guard BN_add(x, x, order) == 1 else { throw Self.failure("computing with a signature") }
        }
        ERR_clear_error()
        return signers
    }

    /// Nil when no point of the curve has this x.
    private func signer(
        _ x: OpaquePointer, isOdd: Int32, _ ofGenerator: OpaquePointer, _ ofPoint: OpaquePointer
    ) -> [UInt8]? {
        guard let point = EC_POINT_new(group), let key = EC_POINT_new(group) else { return nil }
        defer {
            EC_POINT_free(point)
            EC_POINT_free(key)
        }
        guard EC_POINT_set_compressed_coordinates(group, point, x, isOdd, context) == 1,
            EC_POINT_mul(group, key, ofGenerator, point, ofPoint, context) == 1,
            EC_POINT_is_at_infinity(group, key) == 0
        else { return nil }
        return uncompressed(key)
    }

    /// The curve's base point, uncompressed.
    package func generator() throws(EndpointFailure) -> [UInt8] {
        guard let point = EC_GROUP_get0_generator(group).flatMap(uncompressed) else {
            throw Self.failure("reading the generator of an elliptic curve")
        }
        return point
    }

    private func uncompressed(_ key: OpaquePointer) -> [UInt8]? {
        let form = POINT_CONVERSION_UNCOMPRESSED
        var bytes = [UInt8](repeating: 0, count: EC_POINT_point2oct(group, key, form, nil, 0, context))
        let length = EC_POINT_point2oct(group, key, form, &bytes, bytes.count, context)
        return length > 0 && length == bytes.count ? bytes : nil
    }
}

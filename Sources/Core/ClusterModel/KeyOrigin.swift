// Where a new key's value comes from, as far as other keys are involved.

package enum KeyOrigin: Hashable, Sendable, Codable {
    /// C_CopyObject of a token key.
    case tokenKey(OperationID)
    /// C_CopyObject of a session key. The digest identifies the value of a secret key. It is empty for a private key,
    /// which its public key identifies, and if the HSM cannot compute it.
    case sessionKey(digest: [UInt8])
    /// A wrapped import. `request` is the text under which the unwrapping was authorized.
    case unwrapped(wrappingKey: String, request: String)
}

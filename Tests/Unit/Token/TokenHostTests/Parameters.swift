import OperationWire

extension WireMechanism.Parameter {
    static func stringData(_ data: [UInt8]) -> Self { .structure(.init(.stringData, strings: [data])) }

    static func object(_ key: ObjectReference) -> Self { .structure(.init(.object, keys: [key])) }

    static func gcm(iv: [UInt8], ivBits: UInt64, additionalData: [UInt8], tagBits: UInt64) -> Self {
        .structure(.init(.gcm, numbers: [ivBits, tagBits], strings: [iv, additionalData]))
    }

    static func ecdh1(derivation: UInt64, sharedData: [UInt8], publicData: [UInt8]) -> Self {
        .structure(.init(.ecdh, numbers: [derivation], strings: [sharedData, publicData]))
    }
}

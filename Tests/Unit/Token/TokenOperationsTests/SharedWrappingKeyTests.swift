import ClusterModel
import PKCS11
import Testing

@testable import TokenOperations

@Suite struct SharedWrappingKeyTests {
    let source: Bench
    let destination: Bench

    init() throws { (source, destination) = (try Bench(), try Bench()) }

    private func generate(_ number: UInt8) throws -> ObjectSpecification {
        let key = ObjectSpecification(
            identity: [UInt8](repeating: number, count: KeyIdentity.byteCount),
            label: "\(ObjectLabel.prefix)\(number)", key: ApplicationCase.all[0].key, isExtractable: true)
        _ = try source.endpoint.perform(.generate(.application(key)))
        return key
    }

    /// Returns the wrapping key as it has travelled.
    @discardableResult private func replicate(_ key: ObjectSpecification) throws -> [UInt8] {
        let wrapped = try source.send(key, to: destination)
        _ = try destination.endpoint.perform(.importKey(.application(key), wrapped))
        #expect(try destination.prove(key).proof == source.prove(key).proof)
        return wrapped.encryptedWrappingKey
    }

    private func sessionKeys(on bench: Bench) throws -> [ObjectHandle] {
        try bench.observer.findObjects(
            matching: Template {
                $0[.token] = false
                $0[.objectClass] = .secretKey
            })
    }

    @Test func aSeriesOfKeysSharesAWrappingKey() throws {
        let keys = try (1...8).map(generate)
        _ = try destination.transportKey()
        // A pause of the test's own process ends a series.
        #expect(Set(try keys.map(replicate)).count <= 4)
        #expect(try sessionKeys(on: source).count <= 4 && sessionKeys(on: destination).count <= 4)
    }

    @Test func aDestinationKeepsTheFirstWrappingKeyUntilItNeedsRoom() throws {
        try replicate(generate(1))
        #expect(try sessionKeys(on: destination).count == 1)
        var isFull: Bool = true
        try destination.endpoint.detectingFullToken(during: "test") {
            if exchange(&isFull, with: false) { throw PKCS11Error(.generateKey, .deviceMemory) }
        }
        #expect(try sessionKeys(on: destination).isEmpty)
        try replicate(generate(2))
    }

    @Test func aRestrictedKeyIsNotExported() throws {
        let key: ObjectSpecification = try generate(1)
        _ = try source.endpoint.perform(.restrict(identity: key.identity))
        let request: EndpointRequest = .exportKey(
            .application(key), destination: try destination.transportKey())
        #expect(source.failure(of: request)?.kind == .keyNotExtractable)
    }

    @Test func aRepeatedExportGetsAnotherWrappingKey() throws {
        let keys = try (1...3).map(generate)
        let first = try keys.map(replicate)
        #expect(!first.contains(try replicate(keys[2])))
    }

    @Test func aLostWrappingKeyIsReplaced() throws {
        for number in 1...UInt8(9) {
            try replicate(generate(number))
            guard number % 3 == 0 else { continue }
            for bench in [source, destination] {
                for key in try sessionKeys(on: bench) { try bench.observer.destroyObject(key) }
            }
        }
    }

    @Test func aBackupSharesNoWrappingKey() throws {
        var recipient = try destination.transportKey()
        recipient.requiresWrapTest = true
        let replies = try (1...3).map {
            try source.endpoint.perform(.exportKey(.application(generate($0)), destination: recipient))
        }
        var wrappingKeys: Set<[UInt8]> = []
        for case .wrapped(let wrapped) in replies { wrappingKeys.insert(wrapped.encryptedWrappingKey) }
        #expect(wrappingKeys.count == 3)
        #expect(try sessionKeys(on: source).isEmpty)
    }
}

import ClusterModel
import Testing
import TokenHostLink

@Suite struct DestinationTests {
    @Test func keysAreWrappedOnlyForPinnedDestinations() async throws {
        try await PolicyHost.with { fixture in
            let host = fixture.host
            func call(_ request: EndpointRequest, _ pinned: [TransportPublicKey]) async -> EndpointFailure? {
                await withCheckedContinuation { done in
                    host.supervisor.call(request, pinned: pinned, deadline: .seconds(60)) { result in
                        guard case .failure(let failure) = result else { return done.resume(returning: nil) }
                        done.resume(returning: failure)
                    }
                }
            }
            var source = keySpecification(9)
            source.isExtractable = true
            _ = try await host.call(.generate(.master(source))).get()
            guard case .transportKey(let pinned) = try await host.call(.transportKey).get() else {
                throw Missing(description: "no transport key")
            }
            let replica = ReplicaReference.master(identity: source.identity)
            #expect(await call(.exportKey(replica, destination: pinned), [pinned]) == nil)

            var (otherModulus, otherExponent) = (pinned, pinned)
            otherModulus.modulus[10] ^= 1
            otherExponent.publicExponent = [1, 0, 3]
            let sealed = SealedBytes(nonce: [], ciphertext: [])
            let vault = VaultParameters(
                salt: [], logCost: 15, blockSize: 8, parallelization: 1, check: sealed)
            let key = SealedKey(operation: .init(high: 1, low: 1), algorithm: .aes256, value: sealed)
            let wraps = fixture.endpoint.count(of: "C_WrapKey")
            for foreign in [otherModulus, otherExponent] {
                let both = [pinned, foreign]
                let packaging = ObjectPackaging(
                    object: 0,
                    key: ApplicationKey(mechanism: CKM.AES_KEY_GEN, template: [], publicTemplate: nil),
                    challenge: [],
                    destinations: both)
                let requests: [EndpointRequest] = [
                    .exportKey(replica, destination: foreign), .packageObject(packaging),
                    .hsm(.packageRandomKey(packaging)), .vault(.package(vault, key, destinations: both)),
                    .combine(KeyComponents(algorithm: .aes256, components: [], destinations: both)),
                    .packageForgotten(
                        ForeignKey(label: source.label, identity: source.identity), challenge: [],
                        destinations: both),
                    .importWrapped(
                        WrappedMasterKey(
                            algorithm: .aes256, wrapped: [1], wrapping: .aesKeyWrap, wrappingKey: "kek",
                            checkValue: [1, 2, 3], destinations: both)),
                ]
                for request in requests {
                    let failure = await call(request, [pinned])
                    #expect(failure?.detail.contains("nor a recovery key") == true, "\(request.name)")
                }
            }
            #expect(await call(.exportKey(replica, destination: pinned), [])?.kind == .invalidRequest)
            #expect(fixture.endpoint.count(of: "C_WrapKey") == wraps)
        }
    }
}

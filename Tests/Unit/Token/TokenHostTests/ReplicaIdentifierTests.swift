import ClusterModel
import OperationWire
import Testing

@Suite struct ReplicaIdentifierTests {
    @Test(arguments: ["vendor invalidation", "vendor invalidation\nvendor unique-id"])
    func replicaIsRestoredAndPromotedUnderItsIdentity(rules: String) async throws {
        try await PolicyHost.with { fixture in
            let host = fixture.host
            let reference = try await fixture.key(1, rules: [ObjectAttribute(CKA.SIGN, true)])
            var source = keySpecification(1)
            source.usage = [.derive, .mac, .encrypt, .decrypt, .wrap, .unwrap]
            source.isExtractable = true
            var restricted = source
            restricted.isExtractable = false
            let (identity, challenge) = (source.identity, [UInt8](repeating: 7, count: 32))
            let verification = EndpointRequest.verify(
                .master(identity: identity, algorithm: source.algorithm), challenge: challenge)
            guard case .transportKey(let transport) = try await host.call(.transportKey).get(),
                case .proof(let proof) = try await host.call(verification).get()
            else { throw Missing(description: "no transport key or proof") }
            let export = EndpointRequest.exportKey(.master(identity: identity), destination: transport)
            guard case .wrapped(let wrapped) = try await host.call(export).get() else {
                throw Missing(description: "no wrapped key")
            }
            let application = try fixture.connect()
            let mac = try application.mac(reference)
            #expect(mac.returnValue == Number.ok)

            try fixture.endpoint.order(rules)
            let destruction = EndpointRequest.destroy(identity: identity, label: source.label)
            for _ in 0..<3 {
                #expect(await host.call(destruction) == .success(.destroyed(1)))
                #expect(await host.failure(verification)?.kind == .keyNotFound)
                for adopted in [false, true] {
                    let reply = await host.call(.importKey(.master(restricted), wrapped))
                    #expect(reply == .success(.made(adopted: adopted)))
                }
                #expect(await host.call(verification) == .success(.proof(proof)))
                #expect(try application.mac(reference).body == mac.body)
            }
            #expect(await host.failure(export)?.kind == .keyNotExtractable)
            let promotion = EndpointRequest.promote(
                .master(source), wrapped, challenge: challenge, proof: proof)
            #expect(await host.call(promotion) == .success(.done))
            #expect(await host.failure(export) == nil)
            guard case .objects(let objects) = try await host.call(.scan(labelPrefix: source.label)).get()
            else {
                throw Missing(description: "no scan")
            }
            #expect(objects.map(\.identity) == [identity])
        }
    }
}

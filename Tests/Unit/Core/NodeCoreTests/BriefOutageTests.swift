// An application's key needs several HSMs, so the replacement of one token host must not make its creation fail.

import ClusterModel
import KeyCatalog
import NodeCore
import TestSelection
import Testing

@Suite struct BriefOutageTests {
    private let names = TestCluster.endpointNames
    private let node = NodeID(1)
    private let cluster = TestCluster.ready()

    /// Takes two of the three HSMs away from a leader that has been in office for long.
    init() {
        cluster.run(milliseconds: 5_000)
        for name in names.dropFirst() { cluster.take(name, away: true) }
        cluster.run(milliseconds: 100)
    }

    private func generate(_ number: UInt64) -> UInt64 {
        let key = ApplicationKey(
            mechanism: CKM.AES_KEY_GEN,
            template: [ObjectAttribute(CKA.ENCRYPT, true), ObjectAttribute(CKA.VALUE_LEN, number: 32)],
            publicTemplate: nil)
        return cluster.ask(.objects(.generate(key), requestID: .init(high: 9, low: number)), of: node)
    }

    @Test func aKeyIsCreatedIfAnHSMReturnsWhileItIsStillInService() {
        let request = generate(1)
        cluster.run(milliseconds: 1_000)
        cluster.take(names[1], away: false)
        guard case .key(let key)? = cluster.reply(request, of: node) else {
            Issue.record("no key")
            return
        }
        #expect(key.verifiedEndpoints == Array(names.prefix(2)))
    }

    @Test func aLongerOutageFailsTheRequestAndLaterOnesAtOnce() {
        let refusal = ClientReply.refused(.notEnoughEndpoints(inService: [names[0]], needed: 2))
        let first = generate(1)
        cluster.run(milliseconds: 4_000)
        #expect(cluster.nodes[node]?.replies[first] == refusal)
        let second = generate(2)
        cluster.run(milliseconds: 100)
        #expect(cluster.nodes[node]?.replies[second] == refusal)
        #expect(cluster.nodes[node]?.node.catalog.keys.values.allSatisfy(\.isInternal) == true)
    }
}

import ClusterModel
import Foundation
import KeyCatalog
import Raft
import Testing
import WireFormat

@testable import EtcdLog

// The keys that a cluster has written to etcd, compared with the disk of its leader.

@Suite struct EtcdPrefixTests {
    /// The values by their keys relative to the prefix.
    private func values(of release: Release) throws -> [String: [UInt8]] {
        let prefix = "/hsmcluster/local/"
        let dump = try JSONDecoder().decode(
            [String: Data].self, from: Data(release.bytes("etcd-prefix.json")))
        #expect(dump.keys.allSatisfy { $0.hasPrefix(prefix) })
        return Dictionary(uniqueKeysWithValues: dump.map { (String($0.dropFirst(prefix.count)), Array($1)) })
    }

    @Test(arguments: Release.sinceThird)
    func snapshotAndBatchesReplayToTheStoredCatalog(release: Release) async throws {
        var unread = try values(of: release)
        let state = try #require(PrefixState(unread, revision: 1))
        let (head, manifest) = (try #require(state.head), try #require(state.manifest))
        #expect(head.cluster == "local" && head.generation.epoch == 1 && !state.isHeld)
        #expect(state.leader?.kind == .leader && state.leader?.node == NodeID(1))
        #expect(state.leader?.term == head.end.term)
        for key in [Key.head, Key.manifest, Key.leader] { unread[key] = nil }

        var snapshot: [UInt8] = []
        while let chunk = unread.removeValue(forKey: manifest.chunk(at: snapshot.count)) { snapshot += chunk }
        #expect(snapshot.count == manifest.size)
        guard case .decoded(var catalog, _) = EtcdResult.Response.decoding(snapshot) else {
            Issue.record("the snapshot cannot be decoded")
            return
        }
        #expect(catalog.masterKeysInOrder.count == 1 && catalog.partitions.users.keys.sorted() == ["nginx"])

        var end = manifest.end
        for key in unread.keys.filter(Range.folder("log").contains).sorted() {
            let batch = try CBORDecoder.decode(Batch.self, from: unread.removeValue(forKey: key) ?? [])
            #expect(key == Key.batch(batch.end.index))
            if batch.term > end.term, let value = unread.removeValue(forKey: Key.end(of: end.term)) {
                #expect(try CBORDecoder.decode(LogIndex.self, from: value) == end.index)
            }
            let entries = try #require(batch.entries(after: end))
            try catalog.replay(entries)
            end = batch.end
        }
        #expect(end == head.end)
        #expect(unread.keys.sorted() == [])

        #expect(catalog.counters.controlPlane?.engine == .etcd)
        #expect(catalog.masterKeysInOrder.last?.generated?.proof.keyCheckValue == "916251")
        #expect(
            catalog.partitions.users.mapValues { $0.isDisabled == true } == [
                "nginx": true, "reenabled": false,
            ])
        #expect(try catalog.applicationKey("tls").partition == 2)
        try await release.withStores("on-etcd") { stores in
            #expect(stores.appliedIndex == end.index)
            #expect(stores.catalog.allRows == catalog.allRows)
        }
    }
}

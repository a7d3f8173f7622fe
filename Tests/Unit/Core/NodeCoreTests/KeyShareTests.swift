// How the leader divides the creation of keys among the partitions.

import ClusterModel
import KeyCatalog
import Testing

@testable import NodeCore

@Suite struct KeyShareTests {
    private static let flooding: SlotNumber = Partition.defaultSlot
    private static let flood: ClosedRange<UInt64> = 1...60
    /// Six for each of three HSMs.
    private static let limit: UInt64 = 18

    private static func id(_ number: UInt64) -> RequestID { RequestID(high: 3, low: number) }

    private static func generation(_ number: UInt64) -> ClientRequest {
        let template: [ObjectAttribute] = [
            ObjectAttribute(CKA.VALUE_LEN, number: 32), ObjectAttribute(CKA.ENCRYPT, true),
        ]
        let key: ApplicationKey = ApplicationKey(
            mechanism: CKM.AES_KEY_GEN, template: template, publicTemplate: nil)
        return .objects(.generate(key), requestID: id(number))
    }

    /// No HSM finishes a generation.
    private func flooded() throws -> ModelLeader {
        var leader: ModelLeader = try ModelLeader()
        leader.stalling = "generate"
        for number in Self.flood { _ = try leader.ask(Self.generation(number), number, in: Self.flooding) }
        try leader.run(.milliseconds(100))
        return leader
    }

    private func begun(_ leader: ModelLeader) -> [UInt64] {
        Self.flood.filter { leader.known.catalog.key(ofRequest: Self.id($0)) != nil }
    }

    private func finish(_ numbers: [UInt64], _ leader: inout ModelLeader) throws {
        for key in numbers.compactMap({ leader.known.catalog.key(ofRequest: Self.id($0)) }) {
            try leader.commit(.failKey(key.operation, reason: "test"))
        }
        try leader.run(.milliseconds(100))
    }

    @Test func aFloodWaitsInOrder() throws {
        var leader: ModelLeader = try flooded()
        #expect(begun(leader) == Array(1...Self.limit) && leader.stalled.count == Self.limit)
        #expect(leader.replies.isEmpty)
        try finish([3, 4], &leader)
        #expect(begun(leader) == Array(1...Self.limit + 2))
    }

    @Test func anotherPartitionGetsItsShareAtOnce() throws {
        var leader: ModelLeader = try flooded()
        try leader.commit(
            .partitions(.create(name: "quiet", tokenLabel: "quiet", PartitionSettings()), Self.id(99)))
        let quiet: SlotNumber = Self.flooding + 1
        for number in UInt64(101)...120 { _ = try leader.ask(Self.generation(number), number, in: quiet) }
        #expect(leader.known.catalog.pendingKeys.count { $0.partition == quiet } == Self.limit / 2)
        try finish(Array(1...Self.limit), &leader)
        #expect(begun(leader) == Array(1...Self.limit + Self.limit / 2))
    }

    @Test func aRequestThatIsRejectedAfterItsWaitCreatesNoKey() throws {
        var leader: ModelLeader = try flooded()
        try leader.run(.seconds(10))
        let repetition: Ticket = try leader.ask(Self.generation(30), 130, in: Self.flooding)
        try leader.run(.seconds(11))
        #expect(leader.replies[repetition] == .refused(.overloaded))
        #expect(leader.replies.values.count { $0 == .refused(.overloaded) } == 43)
        try finish(Array(1...Self.limit), &leader)
        #expect(begun(leader) == Array(1...Self.limit))
    }

    @Test func aRepetitionKeepsThePlaceOfItsRequest() throws {
        var leader: ModelLeader = try flooded()
        let repetition: Ticket = try leader.ask(Self.generation(19), 119, in: Self.flooding)
        try finish([1, 2], &leader)
        #expect(begun(leader) == Array(1...Self.limit + 2))
        try finish([19], &leader)
        #expect(leader.replies[repetition] != nil && leader.replies.count == 4)
    }

    @Test func aFullQueueRejectsOnlyNewRequests() throws {
        var leader: ModelLeader = try flooded()
        let last: UInt64 = Self.limit + 1_024
        for number in Self.flood.upperBound + 1...last {
            _ = try leader.ask(Self.generation(number), number, in: Self.flooding)
        }
        _ = try leader.ask(Self.generation(30), last + 1, in: Self.flooding)
        #expect(leader.replies.isEmpty)
        let new: Ticket = try leader.ask(Self.generation(last + 2), last + 2, in: Self.flooding)
        #expect(leader.replies == [new: .refused(.overloaded)])
    }
}

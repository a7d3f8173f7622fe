import ClusterModel
import KeyCatalog
import Raft
import Testing
import WireFormat

@testable import Storage

// What every transaction rewrites has the bytes that the first release gives it.

@Suite struct BookkeepingTests {
    private func check<Value: Codable>(_ value: Value, _ released: String) throws {
        #expect(Hex.encode(try CBOREncoder.encode(value)) == released)
        let read = try CBORDecoder.decode(Value.self, from: try #require(Hex.decode(released)))
        #expect(Hex.encode(try CBOREncoder.encode(read)) == released)
    }

    @Test func theStateOfTheLogIsStoredAsEver() throws {
        let configuration = VoterConfiguration(voters: [NodeID(1), NodeID(300)], learners: [NodeID(4)])
        let state = LogState(
            hardState: HardState(term: Term(2), votedFor: NodeID(1), commitIndex: LogIndex(9)),
            snapshot: SnapshotMetadata(
                lastIndex: LogIndex(7), lastTerm: Term(2), configuration: configuration),
            base: Position(index: LogIndex(7), term: Term(2), checksum: 0),
            last: Position(index: LogIndex(70_000), term: Term(2), checksum: .max), sequence: 80_000)
        try check(
            state,
            "a56462617365a3647465726d0265696e6465780768636865636b73756d00646c617374a3647465726d0265696e646578"
                + "1a0001117068636865636b73756d1affffffff6873657175656e63651a0001388068736e617073686f74a3686c61"
                + "73745465726d02696c617374496e646578076d636f6e66696775726174696f6ea266766f74657273820119012c68"
                + "6c6561726e657273810469686172645374617465a3647465726d0268766f746564466f72016b636f6d6d6974496e"
                + "64657809")
    }

    @Test func thePositionOfTheCatalogIsStoredAsEver() throws {
        try check(
            CatalogPosition(
                appliedIndex: LogIndex(70_000), appliedTerm: Term(3), stateHash: .max, rowCount: 24),
            "a468726f77436f756e741818697374617465486173681bffffffffffffffff6b6170706c6965645465726d036c617070"
                + "6c696564496e6465781a00011170")
    }

    /// Rows have any length, and the checksum takes eight bytes at a time.
    @Test func theChecksumOfAPartIsThatOfItsBytes() {
        let bytes = (0..<100).map { UInt8(truncatingIfNeeded: $0 * 37) }
        for start in 0..<9 {
            for end in start...100 {
                let whole = CRC32C.checksum(bytes[start..<end])
                let single = bytes[start..<end].reduce(UInt32(0)) {
                    CRC32C.checksum(CollectionOfOne($1), continuing: $0)
                }
                #expect(whole == single)
            }
        }
    }
}

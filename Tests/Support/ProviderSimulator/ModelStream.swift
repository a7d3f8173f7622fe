import ClusterModel
import OperationWire

// A multi-part operation in a modelled HSM.

struct ModelStream {
    let function: DataFunction
    let key: ModelTokenHost.Key
    let owner: ModelTokenHost.Owner
    let isCompared: Bool
    /// HSMs differ in how many complete blocks they hold back until the next step.
    let heldBackBlocks: Int
    /// False once the caller has returned a receipt to say that it has lost the second HSM.
    var isConfirmed = true
    private(set) var output: [UInt8] = []
    private(set) var heldBack: [UInt8] = []
    private(set) var hash = ToyCryptography.Hash()
    private(set) var pieceStarts: Set<UInt64> = []

    func hasReceived(_ piece: [UInt8]) -> Bool {
        !piece.isEmpty && pieceStarts.contains(ToyCryptography.number(piece))
    }

    /// - Parameter key: The value with which the HSM computes at the moment.
    mutating func update(_ piece: [UInt8], key: UInt64) -> [UInt8] {
        pieceStarts.insert(ToyCryptography.number(piece))
        guard function == .encrypt else {
            hash.add(piece)
            return []
        }
        heldBack += piece
        let blocks = max(0, heldBack.count / ToyCryptography.blockBytes - heldBackBlocks)
        return release(blocks * ToyCryptography.blockBytes, key: key)
    }

    mutating func end(key: UInt64) -> [UInt8] {
        function == .encrypt ? release(heldBack.count, key: key) : hash.result(key: key)
    }

    private mutating func release(_ count: Int, key: UInt64) -> [UInt8] {
        let part = ToyCryptography.cipher(Array(heldBack.prefix(count)), key: key, offset: output.count)
        heldBack.removeFirst(count)
        output += part
        return part
    }
}

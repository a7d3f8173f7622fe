internal import ClusterModel

// How large a buffer a module is offered. Some tokens end the operation when a buffer is too short, and asking for the
// length first costs a round trip to the HSM, so every call offers an upper bound of its output.

extension MechanismType {
    /// The most bytes by which the output of an operation can exceed its input.
    var outputBound: Int {
        // A mechanism without a row, such as SLH-DSA or a vendor's, gets the largest buffer.
        MechanismTable.row(UInt64(rawValue))?.family.properties.outputBound ?? Limits.offeredBytes
    }
}

/// The bound for a multi-part operation, in which a module may return any input that it has held back.
struct OutputBound {
    private let margin: Int
    private var heldBack = 0

    init(_ mechanism: MechanismType) { margin = mechanism.outputBound }

    /// The most output of a step with this much input.
    func bytes(forInput count: Int) -> Int { heldBack + count + margin }

    mutating func record(input: Int, output: Int) { heldBack = max(0, heldBack + input - output) }
}

// How large a buffer a module is offered. Some tokens end the operation when a buffer is too short, and asking for the
// length first costs a round trip to the HSM, so every call offers an upper bound of its output.

extension MechanismType {
    /// The most bytes by which the output of an operation can exceed its input.
    var outputBound: Int {
        switch rawValue {
        // SLH-DSA and its pre-hashed variants, HSS and XMSS, and mechanisms that are newer or a vendor's.
        case 0x2E, 0x34...0x3F, 0x4032...: Limits.offeredBytes
        // ML-DSA-87 needs 4,627 bytes, and this also covers an RSA modulus of 65,536 bits.
        default: 8_192
        }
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

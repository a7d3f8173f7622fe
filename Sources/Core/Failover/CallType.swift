import OperationWire

// An HSM may fail all calls of one type and serve the others, so its absence is recorded for each type.

package struct CallType: Hashable, Sendable {
    /// The CKM_ number, or 0.
    private var mechanism: UInt64
    private var function: DataFunction?
    private(set) var isMultiPart: Bool
    /// Identifies the master key in this process. Errors with one key must not exempt the results of another.
    private var key: UInt64?
    /// Another HSM has rejected the input. Errors with such input must not exempt the results of valid input.
    package var hasInvalidInput: Bool = false
    /// A module may need its HSM only for the last step of a multi-part operation.
    package var isLastStep: Bool = false

    package init(mechanism: UInt64 = 0, function: DataFunction? = nil, isMultiPart: Bool = false) {
        self.mechanism = mechanism
        self.function = function
        self.isMultiPart = isMultiPart
    }

    package init(_ operation: Operation) {
        self.init(mechanism: operation.mechanism?.type ?? 0)
        switch operation {
        case .data(let function, _, _, _, _): self.function = function
        case .streamBegin(_, let function, _, _): (self.function, isMultiPart) = (function, true)
        default: break
        }
    }

    package func with(key: UInt64?) -> CallType {
        var type: CallType = self
        type.key = key
        return type
    }

    /// Waits count for all keys together, because calls fail during them.
    var forAllKeys: CallType { with(key: nil) }

    /// Whether an answer to this type of call ends what is recorded for the other.
    func clears(_ other: CallType) -> Bool {
        var (valid, last): (CallType, CallType) = (self, self)
        // The other HSM may accept the input that this one has rejected.
        valid.hasInvalidInput = false
        // Invalid input causes errors in the last step, so they must not add up over several operations. Waits do.
        last.isLastStep = true
        return other == self || other == forAllKeys || other == valid || key != nil && other == last
    }
}

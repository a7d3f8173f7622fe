// An option that has a default, but whose command needs to know whether it was given.

import ArgumentParser

struct Defaulted<Value: ExpressibleByArgument>: ExpressibleByArgument {
    let value: Value
    let isGiven: Bool

    init(_ value: Value) { (self.value, isGiven) = (value, false) }

    init?(argument: String) {
        guard let value = Value(argument: argument) else { return nil }
        (self.value, isGiven) = (value, true)
    }

    /// A preset replaces the default, but not a value that was given.
    func value(or preset: Value?) -> Value { isGiven ? value : preset ?? value }

    var defaultValueDescription: String { value.defaultValueDescription }
    static var allValueStrings: [String] { Value.allValueStrings }
    static var defaultCompletionKind: CompletionKind { Value.defaultCompletionKind }
}

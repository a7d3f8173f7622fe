// The settings and the evidence of result checking. docs/design/results.md describes the design.

/// Which results are computed on a second HSM.
package struct ResultChecks: Hashable, Sendable {
    package enum Mode: String, Hashable, Sendable, CaseIterable {
        case off
        /// A result that only one HSM can compute is returned, and counted as unchecked.
        case preferred
        /// Such a result is refused.
        case required
    }

    package var masterKeys: Mode
    /// One in this many calls with other keys is checked; 0 for none.
    package var sample: UInt32
    /// Whether a sampled result is refused if no second HSM confirms it.
    package var isSampleRequired = false

    package static let standard = ResultChecks(masterKeys: .preferred, sample: 100)

    package init(masterKeys: Mode, sample: UInt32) {
        self.masterKeys = masterKeys
        self.sample = sample
    }

    /// Whether the call with this number, counted from 1, belongs to the sample.
    package func samples(call number: UInt64) -> Bool { sample > 0 && number % UInt64(sample) == 0 }
}

/// What a token host or a node has observed about the results of one HSM. Applications cannot create a report.
package struct ResultReport: Hashable, Sendable, Codable {
    package enum Finding: Hashable, Sendable, Codable {
        /// One of the differing results of a call. `call` is equal in all reports about it.
        case disputed(call: [UInt8], ResultDigest)
        /// What earlier versions send in place of `suspect`.
        case wrong(String)
        /// A result was wrong, but the request or the replica may be the cause.
        case suspect
        /// This many master key results were used without a second HSM.
        case unchecked(count: Int)

        /// The HSM has rejected input for this key, as it would if its replica were damaged. This is not a case of its
        /// own, so that earlier versions can read it.
        package static let rejectedInput: Finding = .unchecked(count: 0)
    }

    package var endpoint: EndpointName
    package var finding: Finding
    package var key: OperationID?
    package var card: String?
    /// Nil for the API.
    package var caller: ApplicationCaller?
    /// The time since the result was computed. It is not a date, because the clocks of nodes differ.
    package var ageMilliseconds: Int64 = 0
    /// Comes with the finding `rejectedInput` and no key, which earlier versions ignore.
    package var refusal: RefusedCall?

    package init(
        _ finding: Finding, on endpoint: EndpointName, key: OperationID?, card: String? = nil,
        caller: ApplicationCaller? = nil
    ) {
        self.endpoint = endpoint
        self.finding = finding
        self.key = key
        self.card = card
        self.caller = caller
    }
}

/// A call that an HSM has refused. Only a trial can tell whether the HSM or the input was the cause.
package struct RefusedCall: Hashable, Sendable, Codable {
    package var mechanism: UInt64
    /// Nil for a session object, such as a public key.
    package var key: OperationID?
    /// The CKF_ flag; nil from an earlier version.
    package var function: UInt64?

    package init(_ use: MechanismUse, key: OperationID?) {
        (mechanism, function) = (use.mechanism, use.function)
        self.key = key
    }
}

/// Stands for a result in comparisons and reports, which must not contain a key.
package struct ResultDigest: Hashable, Sendable, Codable {
    package var length: Int
    package var hash: [UInt8]

    package init(length: Int, hash: [UInt8]) {
        self.length = length
        self.hash = hash
    }

    package init(of result: [UInt8]) { self.init(length: result.count, hash: SHA256.hash(result)) }

    /// Whether one of the two results must be wrong. Different lengths can be a vendor's reading of the standard.
    package func contradicts(_ other: ResultDigest) -> Bool { length == other.length && hash != other.hash }
}

extension [DerivedKey] {
    package var digest: ResultDigest {
        var hasher = SHA256.Hasher()
        for key in self {
            var value = key.value?.bytes() ?? []
            defer { value.zero() }
            hasher.add(value)
            hasher.add([UInt8]("\(key.keyCheckValue ?? "") \(key.globalPlatformCheckValue ?? "");".utf8))
        }
        return hasher.digest
    }
}

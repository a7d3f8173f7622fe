// One read of a key's identity verifies all calls that have ended before it began. A series of calls with one token key
// therefore needs few reads, as long as it uses none of their results before the last one.

/// Calls with one token key whose results are withheld until `end` has returned.
package struct CallSeries {
    /// Bounds the time in which the handle could pass to another object and back.
    private static let windowMilliseconds: Int64 = 250

    /// The handle for the calls.
    package let key: ObjectHandle
    /// When the first call began that no read has verified.
    private var unverifiedSince: Int64?

    package init(with key: ObjectHandle) { self.key = key.deferringVerification }

    /// Call before each use of `key`.
    package mutating func willCall(in session: borrowing Session) throws(PKCS11Error) {
        if let since = unverifiedSince, ModuleCalls.now() - since >= Self.windowMilliseconds {
            try end(in: session)
            // The caller must not take an HSM for absent that is only busy with the series.
            ModuleCalls.reportSlowProgress()
        }
        unverifiedSince = unverifiedSince ?? ModuleCalls.now()
    }

    package mutating func end(in session: borrowing Session) throws(PKCS11Error) {
        guard unverifiedSince != nil else { return }
        try session.verifyDeferred(key)
        unverifiedSince = nil
    }
}

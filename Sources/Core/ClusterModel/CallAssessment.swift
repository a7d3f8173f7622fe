// What a token host concludes from its latest calls. It is only displayed.

package struct CallAssessment: Hashable, Sendable, Codable {
    /// How the latest cryptographic calls have failed, if all of them have.
    package var failure: String?
    /// A cryptographic call has just succeeded.
    package var hasSucceeded = false
    /// Nil if the latest token key was created, or none was requested recently.
    package var creationFailure: CreationFailure?

    package init() {}
}

package enum CreationFailure: Hashable, Sendable, Codable {
    case full
    /// With the name of the return value.
    case deviceError(String)
}

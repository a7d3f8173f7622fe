// The release number of the programs, the provider and the packages. It is only displayed: compatibility between
// processes depends on the versions of their protocols.

package enum SoftwareVersion {
    /// cluster/provider/windows/build reads this line.
    package static let number: (major: UInt8, minor: UInt8, patch: UInt8) = (0, 4, 0)

    package static let current = "\(number.major).\(number.minor).\(number.patch)"
}

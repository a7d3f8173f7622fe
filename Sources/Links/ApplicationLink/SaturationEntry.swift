// A status frame marks a token host whose HSM is saturated with a further entry. Older providers ignore it, because no
// endpoint has its name, and older nodes relay it like the entry of a token host.

package enum SaturationEntry {
    private static let prefix = "@saturated="

    /// - Parameter route: The name of the token host's own entry.
    package static func name(for route: String) -> String { prefix + route }

    /// Nil for the name of any other entry.
    package static func route(in name: String) -> String? {
        name.hasPrefix(prefix) ? String(name.dropFirst(prefix.count)) : nil
    }
}

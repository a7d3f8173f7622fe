import Foundation

// Tests read pages, scripts and C sources from the checkout in which they were built.

package enum Repository {
    package static let root: URL = URL(filePath: #filePath).resolvingSymlinksInPath()
        .deletingLastPathComponent().deletingLastPathComponent().deletingLastPathComponent()
        .deletingLastPathComponent()
}

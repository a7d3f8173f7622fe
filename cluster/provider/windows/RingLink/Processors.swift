internal import Glibc

// Sources/Links/RingLink/ProcessorTurn.swift for Windows, as far as a client needs it.

/// The processors of this machine.
package enum Processors {
    package static let count = max(1, Int(HSMCluster_processors()))

    /// Sleep(0) lets another thread run, if one is ready.
    package static func yield() { _ = usleep(0) }
}

// Sources/Links/RingLink/UnfairMutex.swift for Windows, whose `Mutex` is unfair already.

package typealias UnfairMutex = Mutex

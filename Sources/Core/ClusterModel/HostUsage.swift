// What a token host tells its node about calls and applications. None of it is stored.

/// The number and the durations of calls.
package struct CallCounts: Hashable, Sendable, Codable {
    /// Calls by latency class. Empty classes at the end are omitted.
    package var classes: [UInt64] = []
    package var nanoseconds: UInt64 = 0
    /// Includes requests that never reached an HSM, which are in no class.
    package var errors: UInt64 = 0

    package init() {}

    package mutating func addCall(inClass position: Int, nanoseconds: Int64) {
        extend(to: position + 1)
        classes[position] &+= 1
        self.nanoseconds &+= UInt64(clamping: nanoseconds)
    }

    package mutating func add(_ other: CallCounts) {
        extend(to: other.classes.count)
        for (position, count) in other.classes.enumerated() { classes[position] &+= count }
        nanoseconds &+= other.nanoseconds
        errors &+= other.errors
    }

    private mutating func extend(to count: Int) {
        if classes.count < count { classes += repeatElement(0, count: count - classes.count) }
    }
}

/// The calls of one application user since the previous report.
package struct UsageSample: Hashable, Sendable, Codable {
    /// The slot of an application that has yet to log in.
    package static let noPartition: SlotNumber = 0

    /// Nil for the cluster's own calls, which include those for the API.
    package var caller: ApplicationCaller?
    package var calls = CallCounts()
    /// Failures that say nothing about this HSM, such as a rejected login.
    package var rejections: UInt64 = 0

    package init(caller: ApplicationCaller?) { self.caller = caller }
}

/// One application's connection to one token host.
package struct ApplicationConnection: Hashable, Sendable, Codable {
    /// The holder of its certificate, or its local user ID.
    package var client: String
    /// Without the port. Nil on a node's machine.
    package var address: String?
    package var process: UInt32
    package var user: String?
    /// Nil until it has logged in.
    package var partition: SlotNumber?
    /// Nil for a provider that does not state it.
    package var providerVersion: String?
    package var failovers: UInt64 = 0

    package init(client: String, address: String?, process: UInt32) {
        self.client = client
        self.address = address
        self.process = process
    }
}

/// A failed PKCS#11 call, as the application's provider states it.
package struct FailedCall: Hashable, Sendable, Codable {
    package static let reasonBytes = 512

    package var function: String
    package var returnValue: UInt64
    package var reason: String
    /// A report waits while no token host is reachable.
    package var ageSeconds: UInt32 = 0

    package init(function: String, returnValue: UInt64, reason: String) {
        self.function = function.logText(limit: 32)
        self.returnValue = returnValue
        self.reason = reason.logText(limit: Self.reasonBytes)
    }

    package var returnValueName: String {
        CKR.name(of: returnValue) ?? "0x" + String(returnValue, radix: 16, uppercase: true)
    }
}

package struct HostUsage: Hashable, Sendable, Codable {
    package struct Failure: Hashable, Sendable, Codable {
        package var connection: ApplicationConnection
        package var call: FailedCall

        package init(_ call: FailedCall, on connection: ApplicationConnection) {
            self.connection = connection
            self.call = call
        }
    }

    package var samples: [UsageSample] = []
    package var failures: [Failure] = []
    /// All connections; nil if they have not changed since the previous report.
    package var connections: [ApplicationConnection]?

    package init() {}
}

extension String {
    /// One line of at most `limit` bytes, without control characters.
    package func logText(limit: Int) -> String {
        var (text, room) = (UnicodeScalarView(), limit)
        for scalar in unicodeScalars {
            room -= UTF8.width(scalar)
            guard room >= 0 else { break }
            switch scalar.value {
            case 0..<0x20, 0x7F...0x9F, 0x2028...0x202E, 0x2066...0x2069: text.append("?")
            default: text.append(scalar)
            }
        }
        return String(text)
    }
}

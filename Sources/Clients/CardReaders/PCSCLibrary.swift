// libpcsclite, loaded when a reader is wanted: everything else works on machines that have none. Its functions may be
// called from any thread; calls with one context or card wait for each other, so each card has a context of its own.

import CPCSC
import Glibc

/// Why readers or a card cannot be used.
package struct ReaderError: Error, Hashable, Sendable, CustomStringConvertible {
    package enum Kind: Hashable, Sendable {
        /// There is no PC/SC on this machine, or its service does not run.
        case noService
        /// The card is not there any more, or does not answer.
        case cardGone
        case other
    }

    package var kind: Kind
    package var description: String

    /// Something else than PC/SC is at fault.
    package init(other description: String) { self.init(.other, description) }

    init(_ kind: Kind, _ description: String) {
        self.kind = kind
        self.description = description
    }
}

struct PCSCLibrary: Sendable {
    typealias Context = Int
    typealias Handle = Int

    /// The values of winscard.h that are used.
    enum Code {
        static let success = 0
        static let timeout = 0x8010_000A
        static let noService = 0x8010_001D
        static let noReaders = 0x8010_002E
        static let unknownReader = 0x8010_0009
        /// The card was taken out, lost its power or stopped answering in the middle of a word.
        static let gone: Set = [
            0x8010_000C, 0x8010_0013, 0x8010_0016, 0x8010_0017, 0x8010_002F, 0x8010_0066, 0x8010_0067,
            0x8010_0068, 0x8010_0069,
        ]
    }

    static let systemScope: UInt = 2
    static let shared: UInt = 2
    static let anyProtocol: UInt = 3
    static let leaveCard: UInt = 0
    static let resetCard: UInt = 1
    static let present: UInt = 0x20
    static let mute: UInt = 0x200

    typealias Establish =
        @Sendable @convention(c) (
            UInt, UnsafeRawPointer?, UnsafeRawPointer?, UnsafeMutablePointer<Int>
        ) -> Int
    typealias Release = @Sendable @convention(c) (Int) -> Int
    typealias ListReaders =
        @Sendable @convention(c) (
            Int, UnsafePointer<CChar>?, UnsafeMutablePointer<CChar>?, UnsafeMutablePointer<UInt>
        ) -> Int
    typealias StatusChange =
        @Sendable @convention(c) (
            Int, UInt, UnsafeMutablePointer<CPCSC_reader_state>, UInt
        ) -> Int
    typealias Connect =
        @Sendable @convention(c) (
            Int, UnsafePointer<CChar>, UInt, UInt, UnsafeMutablePointer<Int>, UnsafeMutablePointer<UInt>
        ) -> Int
    typealias End = @Sendable @convention(c) (Int, UInt) -> Int
    typealias Transmit =
        @Sendable @convention(c) (
            Int, UnsafePointer<CPCSC_io_request>, UnsafePointer<UInt8>, UInt, UnsafeMutableRawPointer?,
            UnsafeMutablePointer<UInt8>, UnsafeMutablePointer<UInt>
        ) -> Int

    let establish: Establish
    let release: Release
    let listReaders: ListReaders
    let statusChange: StatusChange
    let connect: Connect
    let disconnect: End
    let begin: Release
    let end: End
    let transmit: Transmit

    private static let name = "libpcsclite.so.1"

    init() throws(ReaderError) {
        guard let library = dlopen(Self.name, RTLD_NOW | RTLD_LOCAL) else {
            throw ReaderError(.noService, "\(Self.name) is not installed (Debian: libpcsclite1 and pcscd)")
        }
        func symbol<Function>(_ name: String, _ type: Function.Type) throws(ReaderError) -> Function {
            guard let address = dlsym(library, name) else {
                throw ReaderError(.noService, "\(Self.name) has no \(name)")
            }
            return unsafeBitCast(address, to: type)
        }
        establish = try symbol("SCardEstablishContext", Establish.self)
        release = try symbol("SCardReleaseContext", Release.self)
        listReaders = try symbol("SCardListReaders", ListReaders.self)
        statusChange = try symbol("SCardGetStatusChange", StatusChange.self)
        connect = try symbol("SCardConnect", Connect.self)
        disconnect = try symbol("SCardDisconnect", End.self)
        begin = try symbol("SCardBeginTransaction", Release.self)
        end = try symbol("SCardEndTransaction", End.self)
        transmit = try symbol("SCardTransmit", Transmit.self)
    }

    static func check(_ code: Int, _ what: String) throws(ReaderError) {
        // LONG has 64 bits here, and some functions extend the sign.
        let code = code & 0xFFFF_FFFF
        guard code != Code.success else { return }
        let number = String(code, radix: 16, uppercase: true)
        if code == Code.noService {
            throw ReaderError(
                .noService, "the PC/SC service is not running; start it (systemctl start pcscd)")
        }
        throw ReaderError(Code.gone.contains(code) ? .cardGone : .other, "\(what) failed (0x\(number))")
    }
}

// GIDS cards (Microsoft's Generic Identity Device Specification), the open form of minidriver cards. Card and caller
// prove to each other that they have the triple DES key:
//
//   caller ─► R1          card ─► R2
//   caller ─► E(R2 R1 Z1 80)      card ─► E(R1 R2 Z2 80)        in CBC with a zero vector
//
// The first encryption is the answer to a challenge of 40 bytes that is put together here; the service checks the
// other.

import ClusterModel
import ManagementClient
import ManagementModel

package struct GIDSCard: UpdatableCard {
    private enum Instruction {
        static let select: UInt8 = 0xA4
        static let getData: UInt8 = 0xCB
        static let putData: UInt8 = 0xDB
        static let securityEnvironment: UInt8 = 0x22
        static let resetRetryCounter: UInt8 = 0x2C
    }

    private static let application: [UInt8] = [0xA0, 0x00, 0x00, 0x03, 0x97, 0x42, 0x54, 0x46, 0x59]
    private static let administrator: UInt8 = 0x80
    private static let user: UInt8 = 0x80
    private static let randomBytes = 16

    private let channel: CardChannel
    package let identity: CardIdentity

    /// Nil when the card has no such application.
    init?(_ channel: CardChannel) throws(ReaderError) {
        guard try channel.send(Instruction.select, 4, 0, Self.application).isSuccess else { return nil }
        self.channel = channel
        let answer = try Self.identifier(channel)
        let cardID = answer.isSuccess ? TLV.value(0xDF20, in: answer.data) : nil
        identity = CardIdentity(number: nil, identifier: cardID.map { Hex.encode($0).uppercased() })
    }

    /// The file `cardid` of the minidriver.
    private static func identifier(_ channel: CardChannel) throws(ReaderError) -> CardResponse {
        try channel.send(Instruction.getData, 0xA0, 0x12, [0x5C, 2, 0xDF, 0x20])
    }

    /// The specification has no way to ask.
    package func triesLeft() async throws -> Int? { nil }

    package func challenge() async throws -> [UInt8] {
        let environment = try channel.send(
            Instruction.securityEnvironment, 0xC1, 0xA4, DER.element(0x83, [Self.administrator]),
            answers: false)
        guard environment.isSuccess else {
            throw ReaderError(.other, "the card has no administration key (\(environment.statusText))")
        }
        var generator = SystemRandomNumberGenerator()
        func random(_ count: Int) -> [UInt8] {
            (0..<count).map { _ in .random(in: 0...255, using: &generator) }
        }
        let own = random(Self.randomBytes)
        let theirs = try channel.authentication(0, 0, DER.element(0x81, own), asking: 0x81)
        guard theirs.count == Self.randomBytes else {
            throw ReaderError(.other, "the card's challenge has \(theirs.count) bytes")
        }
        return theirs + own + random(7) + [0x80]
    }

    package func authenticate(
        response: [UInt8], challenge: [UInt8]?
    ) async throws -> (isAccepted: Bool, proof: [UInt8]?) {
        try channel.judgement(0, 0, DER.element(0x82, response))
    }

    package func demandPresence() async throws { _ = try Self.identifier(channel) }

    package func change(key: NewKey) async throws {
        guard key.form == "key", let checkValue = key.checkValue else {
            throw CardUpdateError.unexpectedAnswer
        }
        var value = DER.element(0x87, key.value)
        defer { value.zero() }
        let data =
            DER.element(0x84, [Self.administrator]) + DER.element(0xA5, value + DER.element(0x88, checkValue))
        let answer = try channel.send(
            Instruction.putData, 0x3F, 0xFF, DER.element(0x70, data), answers: false)
        guard answer.isSuccess else {
            throw ReaderError(.other, "the card rejected the new key (\(answer.statusText))")
        }
    }

    /// Gives an authenticated card's user a new PIN.
    package func unblock(pin: [UInt8]) throws(ReaderError) {
        let answer = try channel.send(Instruction.resetRetryCounter, 2, Self.user, pin, answers: false)
        guard answer.isSuccess else {
            throw ReaderError(.other, "the card rejected the new PIN (\(answer.statusText))")
        }
    }
}

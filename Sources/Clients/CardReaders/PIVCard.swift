// PIV cards (NIST SP 800-73-4, part 2): the card management key is proved by GENERAL AUTHENTICATE in both directions.
// How its kind is read and how it is changed, the standard leaves open; this is as Yubico's cards have it.

import ClusterModel
import Foundation
import ManagementClient
import ManagementModel

package struct PIVCard: UpdatableCard {
    private enum Instruction {
        static let select: UInt8 = 0xA4
        static let getData: UInt8 = 0xCB
        static let metadata: UInt8 = 0xF7
        static let serial: UInt8 = 0xF8
        static let version: UInt8 = 0xFD
    }

    /// The raw value is P2 of SET MANAGEMENT KEY, which always sets the policy along with the key.
    package enum TouchPolicy: UInt8, Sendable {
        case never = 0xFF
        case always = 0xFE
        case cached = 0xFD
    }

    /// A YubiKey returns the same status for a wrong key and a missed touch, but waits for the touch much longer.
    private static let touchWait = Duration.seconds(3)
    private static let application: [UInt8] = [0xA0, 0x00, 0x00, 0x03, 0x08]
    private static let managementKey: UInt8 = 0x9B

    private let channel: CardChannel
    /// The kind of the management key, if the card tells; triple DES is the standard's own.
    package let keyKind: CardKeyKind?
    package let identity: CardIdentity
    /// Whether the management key is stored on the card behind the PIN, or derived from the PIN.
    package let isPINProtected: Bool
    /// Whether authentication requires a touch. Nil for firmware that has this setting but cannot report it.
    package var touchPolicy: TouchPolicy?
    /// Called before the card waits for a touch.
    package var promptForTouch: @Sendable () -> Void = {}
    private let supportsAES: Bool
    /// What GENERAL AUTHENTICATE is told.
    private var algorithm: UInt8

    /// Nil when the card has no such application.
    init?(_ channel: CardChannel) throws(ReaderError) {
        guard try channel.send(Instruction.select, 4, 0, Self.application).isSuccess else { return nil }
        self.channel = channel
        let metadata = try channel.send(Instruction.metadata, 0, Self.managementKey)
        let told = metadata.isSuccess ? TLV.value(1, in: metadata.data)?.first : nil
        keyKind = told.flatMap { told in CardKeyKind.allCases.first { $0.pivAlgorithm == told } }
        algorithm = told ?? CardKeyKind.tripleDES.pivAlgorithm
        // Touch exists from firmware 4, metadata from 5.3 and AES from 5.4.
        let response = try channel.send(Instruction.version, 0, 0)
        let version = response.isSuccess ? response.data : []
        supportsAES = metadata.isSuccess && !version.starts(with: [5, 3])
        touchPolicy =
            switch metadata.isSuccess ? TLV.value(2, in: metadata.data)?.last : nil {
            case 2: .always
            case 3: .cached
            case nil where version.first ?? 0 >= 4: nil
            default: .never
            }
        let number = try channel.send(Instruction.serial, 0, 0)
        // The GUID in the Card Holder Unique Identifier (SP 800-73-4 part 1, table 9).
        let guid = TLV.value(0x34, in: try Self.object([0x5F, 0xC1, 0x02], channel)) ?? []
        identity = CardIdentity(
            number: number.isSuccess && number.data.count == 4
                ? number.data.reduce(0) { $0 << 8 | UInt32($1) } : nil,
            identifier: guid.contains { $0 != 0 } ? Hex.encode(guid).uppercased() : nil)
        // Yubico's administration data: flag 2 marks a stored key, and a salt marks a PIN-derived key.
        let administration = TLV.value(0x80, in: try Self.object([0x5F, 0xFF, 0x00], channel)) ?? []
        isPINProtected =
            (TLV.value(0x81, in: administration)?.first ?? 0) & 2 != 0
            || TLV.value(0x82, in: administration) != nil
    }

    /// The content of a data object; empty if the card has none.
    private static func object(_ tag: [UInt8], _ channel: CardChannel) throws(ReaderError) -> [UInt8] {
        let response = try channel.send(Instruction.getData, 0x3F, 0xFF, DER.element(0x5C, tag))
        return response.isSuccess ? TLV.value(0x53, in: response.data) ?? [] : []
    }

    package var reportedAlgorithm: CardAlgorithm {
        CardAlgorithm(key: keyKind ?? .tripleDES, supportsAES: supportsAES)
    }

    private var requiresTouch: Bool { touchPolicy == .always || touchPolicy == .cached }

    /// A YubiKey's management key has no retry counter, so missed touches must not use up attempts in the cluster.
    package func triesLeft() async throws -> Int? {
        requiresTouch ? CredentialLimits.triesRange.upperBound : nil
    }

    package func challenge() async throws -> [UInt8] {
        if requiresTouch { promptForTouch() }
        let start = ContinuousClock.now
        do {
            return try channel.authentication(algorithm, Self.managementKey, [0x80, 0], asking: 0x80)
        } catch {
            if error.kind == .other { try checkTouch(since: start) }
            throw error
        }
    }

    package func authenticate(
        response: [UInt8], challenge: [UInt8]?
    ) async throws -> (isAccepted: Bool, proof: [UInt8]?) {
        let data = DER.element(0x80, response) + DER.element(0x81, challenge ?? [])
        let start = ContinuousClock.now
        let result = try channel.judgement(algorithm, Self.managementKey, data)
        if !result.isAccepted { try checkTouch(since: start) }
        return result
    }

    private func checkTouch(since start: ContinuousClock.Instant) throws(ReaderError) {
        guard ContinuousClock.now - start >= Self.touchWait else { return }
        throw ReaderError(.other, "the key was not touched in time; try again and touch it when it flashes")
    }

    package func demandPresence() async throws {
        // Whatever it says to that.
        _ = try channel.send(Instruction.serial, 0, 0)
    }

    package mutating func change(key: NewKey) async throws {
        guard key.form == "apdu", key.value.count > 5 else { throw CardUpdateError.unexpectedAnswer }
        var command = key.value
        defer { command.zero() }
        command[3] = (touchPolicy ?? .never).rawValue
        let answer = try channel.send(command)
        guard answer.isSuccess else {
            throw ReaderError(.other, "the card rejected the new key (\(answer.statusText))")
        }
        // The new key may be of another kind.
        algorithm = command[5]
    }
}

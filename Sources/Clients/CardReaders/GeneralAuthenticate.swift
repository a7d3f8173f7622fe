// GENERAL AUTHENTICATE (ISO/IEC 7816-4), by which PIV and GIDS cards and their callers prove to each other that they
// have the same key. What is asked and answered stands in a template (7C): a witness (80), a challenge (81), a response
// (82).

import ClusterModel
import Foundation

extension CardChannel {
    private static let instruction: UInt8 = 0x87
    private static let template: UInt8 = 0x7C

    /// Begins, and gives what the card answers with under a tag.
    func authentication(
        _ algorithm: UInt8, _ key: UInt8, _ data: [UInt8], asking tag: UInt16
    ) throws(ReaderError) -> [UInt8] {
        let answer = try send(Self.instruction, algorithm, key, DER.element(Self.template, data))
        guard answer.isSuccess, let value = answer.authentication(tag) else {
            throw ReaderError(.other, "the card did not return a challenge (\(answer.statusText))")
        }
        return value
    }

    /// Whether the card accepts an answer, and its own where it gives one.
    func judgement(
        _ algorithm: UInt8, _ key: UInt8, _ data: [UInt8]
    ) throws(ReaderError) -> (isAccepted: Bool, proof: [UInt8]?) {
        let answer = try send(Self.instruction, algorithm, key, DER.element(Self.template, data))
        guard !answer.isSuccess else { return (true, answer.authentication(0x82)) }
        // Only these say that it was wrong; after anything else nobody knows.
        guard [0x6982, 0x6983, 0x6300].contains(answer.status) || answer.status >> 4 == 0x63C else {
            throw ReaderError(
                .other, "the card returned an unexpected authentication status (\(answer.statusText))")
        }
        return (false, nil)
    }
}

extension CardResponse {
    var statusText: String { String(format: "%04X", Int(status)) }

    fileprivate func authentication(_ tag: UInt16) -> [UInt8]? {
        TLV.value(0x7C, in: data).flatMap { TLV.value(tag, in: $0) }
    }
}

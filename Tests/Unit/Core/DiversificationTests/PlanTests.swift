// The pure half of diversification: which blocks are encrypted, and what is refused. The values of whole derivations
// are compared with the published vectors on a real token (TokenOperationsTests).

import ClusterModel
import Testing

@testable import Diversification

private func bytes(_ text: String) -> [UInt8] { Hex.decode(text) ?? [] }

/// A permutation of blocks that stands for a cipher where only the flow matters.
private func scramble(_ blocks: [UInt8], _ block: Int) -> [UInt8] {
    stride(from: 0, to: blocks.count, by: block).flatMap { start in
        blocks[start..<start + block].reversed().map { $0 &* 7 &+ 13 }
    }
}

/// Carries a plan out; the blocks of each round and the key.
private func run(_ plan: DiversificationPlan) -> (rounds: [[UInt8]], key: [UInt8]) {
    let run = CodebookRun(plan)
    var rounds: [[UInt8]] = []
    while true {
        let blocks = run.nextBlocks()
        guard !blocks.isEmpty else { return (rounds, run.finish()) }
        rounds.append(blocks)
        var answer = scramble(blocks, plan.blockBytes)
        run.take(&answer)
        #expect(answer.isEmpty)
    }
}

@Suite struct PlanTests {
    @Test func subkeysAreThoseOfRFC4493() {
        // RFC 4493 §4, "Subkey Generation".
        var zeroBlock = bytes("7df76b0c1ab899b33e42f047b91b546f")
        let (whole, padded) = MACInput.subkeys(&zeroBlock)
        #expect(whole == bytes("fbeed618357133667c85e08f7236a8de"))
        #expect(padded == bytes("f7ddac306ae266ccf90bc11ee46d513b"))
        #expect(zeroBlock.isEmpty)
    }

    @Test func an10922AlwaysTakesTwoBlocks() throws {
        // The short input fits one block with its constant, and is padded to two all the same.
        let plan = try DiversificationPlan(
            .init(method: .an10922, input: bytes("04DEADBEEFFEED")), master: .aes128)
        guard case .mac(let input) = plan.parts[0] else { throw Unexpected() }
        #expect(input.blocks == bytes("0104DEADBEEFFEED80") + [UInt8](repeating: 0, count: 23))
        #expect(input.isPadded)
        #expect(input.message == nil, "no token computes this as a CMAC")
    }

    @Test func an10922OfMoreThanOneBlockIsPlainCMAC() throws {
        for (input, isPadded) in [("04782E21801D803042F54E58502041", false), ("04782E21801D8030", true)] {
            let plan = try DiversificationPlan(
                .init(method: .an10922, input: bytes(input)), master: .desEDE2)
            for (index, part) in plan.parts.enumerated() {
                guard case .mac(let mac) = part else { throw Unexpected() }
                #expect(mac.message == [0x21 + UInt8(index)] + bytes(input))
                #expect(mac.isPadded == isPadded)
            }
        }
    }

    @Test func aPlanTakesAsFewRoundsAsItsLongestMAC() throws {
        let an10922 = try DiversificationPlan(.init(method: .an10922, input: [1]), master: .aes256)
        // L and both first blocks together, then both second blocks.
        #expect(run(an10922).rounds.map(\.count) == [48, 32])
        // 1 byte of counter and 60 of input: four blocks; two counters, and L in the first round.
        let counter = try DiversificationPlan(
            .init(method: .sp800108CMAC, input: [UInt8](repeating: 7, count: 60), bits: 256), master: .aes128)
        #expect(run(counter).rounds.map(\.count) == [48, 32, 32, 32])
        // One block only, which needs the subkeys first.
        let short = try DiversificationPlan(.init(method: .sp800108CMAC, input: [7]), master: .aes128)
        #expect(run(short).rounds.map(\.count) == [16, 16])
        let direct = try DiversificationPlan(
            .init(method: .visa2, input: bytes("00010203040506070809")), master: .desEDE2)
        #expect(run(direct).rounds == [bytes("000104050607F0010001040506070F01")])
    }

    @Test func theSizeFollowsTheCredential() throws {
        let input = [UInt8](repeating: 1, count: 16)
        for (master, bits) in [(KeyAlgorithm.aes128, 192), (.aes256, 128), (.desEDE3, 256)] {
            let plan = try DiversificationPlan(
                .init(method: .sp800108CMAC, input: input, bits: bits), master: master)
            #expect(run(plan).key.count == bits / 8)
        }
        // A 24-byte triple DES key from an AES-128 master key, as minidriver cards have it.
        let card = try DiversificationPlan(
            .init(method: .sp800108CMAC, input: input, kind: .tripleDES, parity: .odd), master: .aes128)
        let key = run(card).key
        #expect(key.count == 24)
        #expect(key.allSatisfy { !$0.nonzeroBitCount.isMultiple(of: 2) })
        let twice = try DiversificationPlan(
            .init(method: .an10922, input: input.dropLast(2), bits: 192), master: .desEDE2)
        #expect(run(twice).key.prefix(8) == run(twice).key.suffix(8))
    }

    @Test func theBlocksOfCardKeySetsAreThoseOfTheScreens() throws {
        let data = bytes("00010203040506070809")
        let emv = try DiversificationPlan(
            .init(method: .emv, input: data, purpose: .dataEncryption), master: .desEDE2)
        #expect(emv.parts == [.encryption(of: bytes("040506070809F0030405060708090F03"))])
        // Whoever has the block already gives it as it is.
        let whole = try DiversificationPlan(
            .init(method: .emv, input: bytes("040506070809F0030405060708090F03")), master: .desEDE2)
        #expect(whole.parts == emv.parts)
    }

    @Test(arguments: [
        DiversificationRequest(method: .an10922, input: []),
        DiversificationRequest(method: .an10922, input: [UInt8](repeating: 0, count: 32)),
        DiversificationRequest(method: .an10922, input: [1], bits: 256),
        DiversificationRequest(method: .an10922, input: [1], kind: .tripleDES),
        DiversificationRequest(method: .an10922, input: [1], parity: .odd),
        DiversificationRequest(method: .an10922, input: [1], purpose: .encryption),
        DiversificationRequest(method: .sp800108CMAC, input: []),
        DiversificationRequest(method: .sp800108CMAC, input: [UInt8](repeating: 0, count: 1_025)),
        DiversificationRequest(method: .sp800108CMAC, input: [1], bits: 0),
        DiversificationRequest(method: .sp800108CMAC, input: [1], bits: 12),
        DiversificationRequest(method: .sp800108CMAC, input: [1], bits: 16_328),
        DiversificationRequest(method: .sp800108CMAC, input: [1], bits: 160, kind: .tripleDES, parity: .odd),
        DiversificationRequest(method: .ecbEncryptData, input: [1]),
        DiversificationRequest(method: .ecbEncryptData, input: [UInt8](repeating: 0, count: 16), bits: 136),
        DiversificationRequest(method: .visa2, input: [UInt8](repeating: 0, count: 10)),
        DiversificationRequest(method: .kdf3, input: [UInt8](repeating: 0, count: 9)),
    ])
    func whatNoMethodGivesIsRefusedForAES(_ request: DiversificationRequest) {
        #expect(throws: DiversificationError.self) { try DiversificationPlan(request, master: .aes128) }
    }

    @Test(arguments: [
        DiversificationRequest(method: .an10922, input: [UInt8](repeating: 0, count: 16)),
        DiversificationRequest(method: .visa2, input: [UInt8](repeating: 0, count: 11)),
        DiversificationRequest(method: .emv, input: [UInt8](repeating: 0, count: 16), purpose: .encryption),
        DiversificationRequest(method: .emv, input: [UInt8](repeating: 0, count: 10), bits: 256),
        DiversificationRequest(method: .emv, input: [UInt8](repeating: 0, count: 10), kind: .aes),
        DiversificationRequest(method: .kdf3, input: [UInt8](repeating: 0, count: 10)),
        DiversificationRequest(method: .ecbEncryptData, input: [UInt8](repeating: 0, count: 12)),
    ])
    func whatNoMethodGivesIsRefusedForTripleDES(_ request: DiversificationRequest) {
        #expect(throws: DiversificationError.self) { try DiversificationPlan(request, master: .desEDE3) }
        let text = (try? DiversificationPlan(request, master: .desEDE3)).map { _ in "" } ?? "refused"
        #expect(text == "refused")
    }

    @Test func aRefusalSaysWhatIsAllowed() {
        let request = DiversificationRequest(method: .an10922, input: [1], bits: 256)
        do {
            _ = try DiversificationPlan(request, master: .aes128)
            Issue.record("not refused")
        } catch {
            #expect("\(error)" == "an10922: 256 bits cannot be derived; the supported sizes are 128")
        }
    }
}

@Suite struct TripleDESTests {
    @Test func versionsStandWhereAN10922PutsThem() {
        let rows = [
            ("16F8597C9E8910C86B9648D006107DD7", "16F9587D9E8910C96B9648D006107DD7"),
            (
                "2F0DD03675D3FB9A5705AB0BDA91CA0B55B8E07FCDBF10EC",
                "2E0DD03774D3FA9B5705AB0BDA91CA0B55B8E07FCDBF10EC"
            ),
        ]
        for (raw, expected) in rows {
            var key = bytes(raw)
            TripleDES.setVersion(0x55, in: &key)
            #expect(key == bytes(expected))
        }
    }

    @Test func oddParityChangesTheLowestBitOnly() {
        var key = (0...255).map { UInt8($0) }
        TripleDES.setOddParity(&key)
        for (index, byte) in key.enumerated() {
            #expect(byte >> 1 == UInt8(index) >> 1)
            #expect(byte.nonzeroBitCount % 2 == 1)
        }
    }

    @Test func repeatedPartsAreDegenerate() {
        let (a, b, c) = (bytes("0011223344556677"), bytes("8899AABBCCDDEEFF"), bytes("0001020304050607"))
        #expect(!TripleDES.isDegenerate(a + b))
        #expect(!TripleDES.isDegenerate(a + b + a))
        #expect(!TripleDES.isDegenerate(a + b + c))
        // Parity aside, they are the same.
        #expect(TripleDES.isDegenerate(a + a.map { $0 ^ 1 }))
        #expect(TripleDES.isDegenerate(a + b + b))
    }
}

private struct Unexpected: Error {}

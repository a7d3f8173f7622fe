// Published test vectors of diversification, for the tests that compute them on a token.
//
// NXP AN10922 from public test code of DESFire libraries, AN10957 for the short input; the card key sets from the
// public tests of GlobalPlatform tools, which publish check values only; the rest from NIST's CAVP.

import ClusterModel

/// One derivation and what must come of it.
struct PublishedVector: Sendable {
    var name: String
    var algorithm: KeyAlgorithm
    var master: String
    var request: DiversificationRequest
    var key: String
    var checkValue: String?

    init(
        _ name: String, _ algorithm: KeyAlgorithm, _ master: String, _ method: DiversificationMethod,
        _ input: String, bits: Int? = nil, purpose: KeyPurpose? = nil, parity: DESParity = .asDerived,
        key: String, checkValue: String? = nil
    ) {
        self.name = name
        self.algorithm = algorithm
        self.master = master
        request = DiversificationRequest(
            method: method, input: Hex.decode(input) ?? [], bits: bits, purpose: purpose, parity: parity)
        self.key = key.uppercased()
        self.checkValue = checkValue
    }

    private static let an10922Master = "00112233445566778899AABBCCDDEEFF0102030405060708090A0B0C0D0E0F00"
    private static let cardMaster = "404142434445464748494A4B4C4D4E4F"
    private static let cardData = "00010203040506070809"
    private static let kdf3Master = "8C72C72CF908411653018807950D82FBAD947562F0828A0B10B8B9606ABF3BCD"

    static let an10922: [PublishedVector] = [
        .init(
            "AN10922 AES-128", .aes128, String(an10922Master.prefix(32)), .an10922,
            "04782E21801D803042F54E585020416275", key: "A8DD63A3B89D54B37CA802473FDA9175"),
        .init(
            "AN10922 AES-192", .aes192, String(an10922Master.prefix(48)), .an10922,
            "04782E21801D803042F54E585020416275", key: "CE39C8E1CD82D9A7BEDBE9D74AF59B23176755EE7586E12C"),
        .init(
            "AN10922 AES-256", .aes256, an10922Master, .an10922, "04782E21801D803042F54E585020416275",
            key: "4FC6EEC820B4C54314990B8611662DB695E7880982C0001E6067488346100AED"),
        .init(
            "AN10922 2TDEA", .desEDE2, String(an10922Master.prefix(32)), .an10922,
            "04782E21801D803042F54E58502041", key: "16F8597C9E8910C86B9648D006107DD7"),
        .init(
            "AN10922 2TDEA with version", .desEDE2, String(an10922Master.prefix(32)), .an10922,
            "04782E21801D803042F54E58502041", parity: .version(0x55), key: "16F9587D9E8910C96B9648D006107DD7"),
        .init(
            "AN10922 3TDEA", .desEDE3, String(an10922Master.prefix(48)), .an10922,
            "04782E21801D803042F54E5850", key: "2F0DD03675D3FB9A5705AB0BDA91CA0B55B8E07FCDBF10EC"),
        .init(
            "AN10922 3TDEA with version", .desEDE3, String(an10922Master.prefix(48)), .an10922,
            "04782E21801D803042F54E5850", parity: .version(0x55),
            key: "2E0DD03774D3FA9B5705AB0BDA91CA0B55B8E07FCDBF10EC"),
        .init(
            "AN10957 short input", .aes128, "F3F9377698707B688EAF84ABE39E3791", .an10922, "04DEADBEEFFEED",
            key: "0BB408BAFF98B6EE9F2E1585777F6A51"),
    ]

    static let cardKeys: [PublishedVector] = [
        .init(
            "EMV ENC", .desEDE2, cardMaster, .emv, cardData, key: "0EF59FCBF8019B62E62AF6EA20B8BF25",
            checkValue: "C33013"),
        .init(
            "EMV MAC", .desEDE2, cardMaster, .emv, cardData, purpose: .authentication, key: "",
            checkValue: "6F4CA6"),
        .init(
            "EMV DEK", .desEDE2, cardMaster, .emv, cardData, purpose: .dataEncryption, key: "",
            checkValue: "BB8179"),
        .init(
            "EMV ENC, the whole block", .desEDE2, cardMaster, .emv, "040506070809F0010405060708090F01",
            key: "0EF59FCBF8019B62E62AF6EA20B8BF25", checkValue: "C33013"),
        .init(
            "VISA2 ENC", .desEDE2, cardMaster, .visa2, cardData, key: "8510FC973208218CA86888BCEC203635",
            checkValue: "2BE598"),
        .init(
            "VISA2 MAC", .desEDE2, cardMaster, .visa2, cardData, purpose: .authentication, key: "",
            checkValue: "58DA38"),
        .init(
            "VISA2 DEK", .desEDE2, cardMaster, .visa2, cardData, purpose: .dataEncryption, key: "",
            checkValue: "3C328E"),
        .init(
            "KDF3 ENC", .aes256, kdf3Master, .kdf3, "D9B1DE5D0362DEDCE4FB",
            key: "9AAC5D0B3601F89438A0D9D0B6B256CFB47E6462DFA5228D3420C4AC7C224781"),
        // The same from the fixed input data itself.
        .init(
            "KDF3 as SP 800-108", .aes256, kdf3Master, .sp800108CMAC, "0000000100D9B1DE5D0362DEDCE4FB",
            key: "9AAC5D0B3601F89438A0D9D0B6B256CFB47E6462DFA5228D3420C4AC7C224781"),
    ]

    static let counterMode: [PublishedVector] = [
        .init(
            "CAVP AES-256, 128 bits", .aes256,
            "aeb7201d055f754212b3e497bd0b25789a49e51da9f363df414a0f80e6f4e42c", .sp800108CMAC,
            "11ec30761780d4c44acb1f26ca1eb770f87c0e74505e15b7e456b019ce0c38103c4d14afa1de71d340db51410596627512cf"
                + "199fffa20ef8c5f4841e",
            bits: 128, key: "2a9e2fe078bd4f5d3076d14d46f39fb2"),
        .init(
            "CAVP AES-256, 256 bits", .aes256,
            "5402c978955128558789bee7b571465174a60582a7640037387f99ac16683173", .sp800108CMAC,
            "5c7eb447481c2884a5398449eaecbb8b55f1f1981ba0fd187818d8b3581b430c3da52ab83d444e003625ff36fcbd160c67b1"
                + "8d85b6c9d00da1a15d15",
            bits: 256, key: "f22a4686abe599c2194d21fc9071ffceb023dd9b24c13f05a3d44cfc77fec44a"),
        .init(
            "CAVP 3TDEA, 128 bits", .desEDE3, "89b3469ce73b4fef33244de2cb772bc239a4261a45993b3b",
            .sp800108CMAC,
            "f1aec104bc3b1735e28f90a6d3aa7cd319841303989bc4a2a0da886c5c5764d0bd7c12d94723133f664a109d289d0f2971cb"
                + "fec4da2f3b5cbfbc47f2",
            bits: 128, key: "af52a719396e6eecc4cb323994113f42"),
    ]

    static let all = an10922 + cardKeys + counterMode
}

import ClusterModel
import Glibc
import OperationWire
import RingLink
import Testing
import TokenHostLink

// A token host that crashes names the request that it was serving.

@Suite struct CrashReportTests {
    @Test(arguments: ["crash", "exit", "crash-thread"])
    func senderAndNodeLearnOfTheCrash(fault: String) async throws {
        try await PolicyHost.with { host in
            let application = try host.connect()
            let key = try application.makeKey()
            try host.endpoint.order("C_Sign \(fault)")
            #expect(try application.mac(key).isCrashNotice)
            try await eventually("the crash is reported") { !host.host.crashes.all.isEmpty }
            let record = try #require(host.host.crashes.all.first)
            #expect(record.sender?.user == "cms" && record.mechanism == Number.aesCMAC)
            #expect(record.isCertain == (fault != "crash-thread") && !record.isFromSocket)
        }
    }

    @Test func requestOfTheNodeFailsAsACrash() async throws {
        try await PolicyHost.with { host in
            try host.endpoint.order("C_GenerateKey crash")
            #expect(await host.host.failure(.generate(.master(keySpecification(1))))?.isCrash == true)
            #expect(host.host.crashes.all.map(\.sender) == [nil])
        }
    }

    @Test(arguments: [SIGKILL, SIGSEGV])
    func signalFromOutsideBlamesNoRequest(signal: Int32) async throws {
        try await PolicyHost.with { host in
            let application = try host.connect()
            let request = OperationRequest(
                number: 7, session: 1, deadlineMilliseconds: 30_000, operation: .randomBytes(count: 1))
            let process = try host.host.process()
            try host.endpoint.order("C_GenerateRandom hang")
            let before = host.endpoint.count(of: "C_GenerateRandom")
            let call = try application.client.begin(try request.encode(), deadline: Application.soon)
            try await eventually("the call has begun") {
                host.endpoint.count(of: "C_GenerateRandom") > before
            }
            kill(process, signal)
            try await host.host.replacement(of: process)
            #expect(throws: RingError.lost) { try call.take() }
            #expect(host.host.crashes.all.isEmpty)
        }
    }

    @Test func gmacParameterWithPointersNeverReachesTheModuleAsBytes() async throws {
        try await PolicyHost.with(options: ["FAULTY_MODULE_GMAC"]) { host in
            let application = try host.connect()
            let (key, iv) = (try application.makeKey(), [UInt8](1...12))
            func sign(_ parameter: WireMechanism.Parameter) -> OperationWire.Operation {
                .data(.sign, key: key, WireMechanism(0x108E, parameter), input: [1, 2, 3], signature: [])
            }
            #expect(try application.code(sign(.bytes([8, 12, 96, 0, 0, 128].flatMap(number)))) == 0x71)
            let gcm = WireMechanism(
                Number.aesGCM, .gcm(iv: iv, ivBits: 96, additionalData: [1, 2, 3], tagBits: 128))
            let tag = try application.bytes(.data(.encrypt, key: key, gcm, input: [], signature: []))
            #expect(try application.bytes(sign(.bytes(iv))) == tag)
            #expect(
                try application.bytes(sign(.gcm(iv: iv, ivBits: 96, additionalData: [], tagBits: 128))) == tag
            )
        }
    }
}

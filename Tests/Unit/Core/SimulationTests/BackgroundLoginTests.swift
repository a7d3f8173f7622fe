import ProviderSimulator
import Testing

// A login on a token host that has not seen the password takes many times as long as a call.

@Suite struct BackgroundLoginTests {
    /// In microseconds; longer than a login that is too short for background logins.
    private static let pause: Int64 = 1_100_000

    /// With two HSMs the second node must be ready beforehand. With three, the other two serve during the login.
    @Test(arguments: [2, 3], [Scenario.single, .compared])
    func noCallWaitsForALoginWhenATokenHostCrashesOrReturns(hsmCount: Int, scenario: Scenario) throws {
        let application: ModelApplication = ModelApplication(hsmCount: hsmCount)
        func work() -> Set<HostAddress> {
            var used: Set<HostAddress> = []
            for _ in 0..<30 {
                #expect(application.run(scenario).outcome == .correct)
                #expect(application.servingHosts.count == scenario.requestCount(hsmCount: hsmCount))
                used.formUnion(application.servingHosts)
                application.sleep(100_000)
            }
            return used
        }
        let usual: Set<HostAddress> = work()
        let victim: HostAddress = try #require(application.servingHosts.first)
        application.setRunning(false, at: victim)
        #expect(work().subtracting(usual).count == 1, "the other node serves the victim's HSM")
        application.setRunning(true, at: victim)
        #expect(work().isSuperset(of: usual))
        #expect(application.missingLogins == 0)
        #expect(application.monitor.violation == nil)
    }

    @Test(arguments: [2, 3], [Scenario.single, .compared, .derivedKey])
    func theCallThatDiscoversARestartGoesElsewhere(hsmCount: Int, scenario: Scenario) throws {
        let application: ModelApplication = ModelApplication(hsmCount: hsmCount)
        for _ in 0..<3 {
            application.run(scenario)
            application.sleep(Self.pause)
        }
        let victim: HostAddress = try #require(application.servingHosts.first)
        application.setRunning(false, at: victim)
        application.setRunning(true, at: victim)
        var isBack: Bool = false
        for _ in 0..<30 {
            let wasKnown: Bool = application.missingLogins > 0
            #expect(application.run(scenario).outcome == .correct)
            #expect(application.servingHosts.count == scenario.requestCount(hsmCount: hsmCount))
            #expect(wasKnown || !application.servingHosts.contains(victim))
            isBack = isBack || application.servingHosts.contains(victim)
            application.sleep(100_000)
        }
        #expect(isBack && application.missingLogins == 1)
        #expect(application.monitor.violation == nil)
    }

    @Test(arguments: [(hsmCount: 2, logins: 2), (hsmCount: 3, logins: 0)])
    func aStandbyRouteGetsOneLoginUnlessThreeHSMsAreNearer(hsmCount: Int, logins: Int) {
        let application: ModelApplication = ModelApplication(hsmCount: hsmCount)
        #expect(application.run(.single).requests == 1)
        application.sleep(Self.pause)
        #expect(application.run(.single).requests == 1 + logins)
        application.sleep(Self.pause)
        #expect(application.run(.single).requests == 1)
    }

    /// A change tries all routes again while one is busy. `CallMonitor` reports a password that is sent again.
    @Test func aChangeDoesNotRepeatARejectedLogin() {
        let application: ModelApplication = ModelApplication(hsmCount: 1)
        let failures: [InjectedFailure] = [
            InjectedFailure(.passwordRejected, .hsm, atRequest: 0),
            InjectedFailure(.queueFull, .route, atRequest: 0),
        ]
        #expect(application.run(.objectDestruction, under: failures).outcome != .correct)
        #expect(application.monitor.violation == nil)
    }

    @Test func aPostponedLoginDoesNotTurnAHangIntoALackOfCapacity() {
        let application: ModelApplication = ModelApplication(hsmCount: 3)
        application.run(.single)
        application.sleep(Self.pause)
        let failures: [InjectedFailure] = [
            InjectedFailure(.restart, .route, atRequest: 0),
            InjectedFailure(.hang, .everywhere, atRequest: 0),
        ]
        #expect(application.run(.single, under: failures).outcome.description == "CKR_DEVICE_ERROR")
        #expect(application.monitor.violation == nil)
    }

    /// `CallMonitor` reports a password that is sent again.
    @Test func aCallDoesNotRepeatARejectedBackgroundLogin() {
        let application: ModelApplication = ModelApplication(hsmCount: 2)
        application.run(.single)
        application.sleep(Self.pause)
        let rejection: InjectedFailure = InjectedFailure(.passwordRejected, .everywhere, atRequest: 0)
        #expect(application.run(.single, under: [rejection]).outcome != .correct)
        #expect(application.monitor.violation == nil)
    }
}

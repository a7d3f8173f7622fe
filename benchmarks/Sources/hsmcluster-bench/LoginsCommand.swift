import ArgumentParser
import Foundation
import Glibc
import PKCS11

// Some front ends log in for each card. `drive` cannot measure that, because its threads share one login.

struct LoginsCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "logins", abstract: "Log in and out repeatedly, and print this process's CPU seconds.",
        shouldDisplay: false)

    @OptionGroup var options: ModuleOptions
    @Option(help: "The number of logins after the first.")
    var count: Int = 0

    func run() throws {
        let token = try options.openToken()
        _ = try options.logIn(token)
        let start = clock()
        for _ in 0..<max(0, count) { _ = try options.logIn(token) }
        print(Double(clock() - start) / 1e6)
    }
}

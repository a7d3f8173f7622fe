// `hsmcluster users`: the command group, and reading and hashing passwords.

import ArgumentParser
import Foundation
import ManagementModel
import PKCS11
import PasswordHash

/// `hsmcluster users`.
struct Users: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Manage the users that PKCS#11 applications log in as.",
        subcommands: [
            List.self, ShowCommand<ApplicationUserInfo>.self, Add.self, Passwd.self, Change.self,
            Disable.self, Enable.self, Remove.self,
            Import.self, UsersHash.self,
        ])
}

/// `hsmcluster users hash`.
struct UsersHash: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "hash",
        abstract: "Hash a password for applications.users in node.yaml.",
        discussion: """
            Prompts for the password twice, or reads the first line of standard input. The hash uses \
            yescrypt with a random salt, so it differs on each run.

            Example:
              hsmcluster users hash
            """)

    func run() throws {
        do throws(CommandFailure) {
            print(try Self.make())
        } catch {
            error.report(.text)
            throw ExitCode(error.exitStatus)
        }
    }

    private static func password(isTerminal: Bool) throws(CommandFailure) -> SecretBytes {
        if isTerminal { return try Secret.asked("Password: ") }
        return try Secret.firstLine(of: .standardInput)
    }

    static func make() throws(CommandFailure) -> String {
        let isTerminal = isatty(STDIN_FILENO) == 1
        let password = try Self.password(isTerminal: isTerminal)
        if isTerminal {
            let length = password.withUnsafeBytes { $0.count { !UTF8.isContinuation($0) } }
            guard length >= ApplicationPassword.minimumLength else {
                throw .usage(
                    "The password is too short.",
                    whatToDo: "Use at least \(ApplicationPassword.minimumLength) characters.")
            }
            let again = try Secret.asked("Repeat password: ")
            guard password.matches(again) else { throw .usage("The passwords differ.") }
        }
        guard let hash = PasswordHash.make(password) else {
            throw .usage(
                "This password cannot be hashed.",
                whatToDo: "It must have at most \(PasswordHash.longest) bytes, none of them zero.")
        }
        return hash
    }
}

import ArgumentParser
import PKCS11

// Only objects with both the label and the CKA_ID that `make-keys` assigns are destroyed.

struct RemoveKeys: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "remove-keys", abstract: "Destroy the keys that 'make-keys' generated.")

    @OptionGroup var options: ModuleOptions

    func run() throws {
        let token = try options.openToken()
        var session = try options.logIn(token, readWrite: true)
        var failure: BenchError?
        var hasFound = false
        for label in Set(KeyOperation.allCases.map { options.labelPrefix + $0.keyLabel }).sorted() {
            let wanted = Template {
                $0[.label] = label
                $0[.id] = Array(label.utf8)
            }
            do {
                let found = try session.findObjects(matching: wanted, limit: 2)
                for object in found { try session.destroyObject(object) }
                if !found.isEmpty { print("destroyed \(label)") }
                hasFound = hasFound || !found.isEmpty
            } catch {
                // The remaining keys may still be removable.
                failure = failure ?? token.failure("cannot destroy \(label)", error)
            }
        }
        if let failure { throw failure }
        guard !hasFound else { return }
        print(
            "no benchmark keys have the label prefix '\(options.labelPrefix)'"
                + (options.pinFile == nil ? "; private keys are found only with --pin-file" : ""))
    }
}

// The files in the CA's directory that the setup commands share.

import CertificateAuthority
import ClusterModel
import Foundation
import ManagementClient
import ManagementModel
import TransportSecurity

extension AuthorityOptions {
    func path(_ name: String) -> String { authority == "." ? name : "\(authority)/\(name)" }

    func has(_ name: String) -> Bool { FileManager.default.fileExists(atPath: path(name)) }

    func requireAuthority() throws(CommandFailure) {
        guard has("ca.pem"), has("ca.key") else {
            throw .usage(
                "The directory '\(authority.printable)' has no ca.pem and ca.key.",
                whatToDo: "Run the command in the CA's directory, or specify it with --authority.")
        }
    }

    /// The options with this directory's client.yaml, unless another file is named.
    /// - Parameter waits: For commands that make several requests, and thus have no --request-id to resume with.
    func client(_ options: GlobalOptions, waits: Bool = false) -> GlobalOptions {
        var options = options
        if waits { options.wait = true }
        let named = options.config ?? ProcessInfo.processInfo.environment["HSMCLUSTER_CONFIG"] ?? ""
        if named.isEmpty, has("client.yaml") { options.config = path("client.yaml") }
        return options
    }

    /// The certificate in a file, if this CA has issued it. It may have expired.
    func ownCertificate(in file: String) -> CertificateChain? {
        guard let chain = try? CertificateChain(path: file), chain.name != nil else { return nil }
        do throws(TransportSetupError) {
            try chain.verify(by: CertificateChain(path: path("ca.pem")))
        } catch {
            guard case .certificateExpired = error else { return nil }
        }
        return chain
    }

    /// The files ca.pem, STEM.pem and STEM.key. Usable ones are kept, so that a command can be repeated.
    func identity(
        _ name: CertificateName, stem: String, host: String? = nil, revoked: [RevocationInfo] = []
    ) throws(CommandFailure) -> [String: String] {
        let (certificate, key) = (stem + ".pem", stem + ".key")
        let existing = ownCertificate(in: path(certificate))
        guard existing?.name == name || !has(certificate) && !has(key) else {
            throw .usage(
                "\(path(certificate).printable) or its key exists, but this CA has not issued it for \(name.holder).",
                whatToDo:
                    "After a CA rotation, reissue it with 'hsmcluster certificates renew'. Otherwise move the files, or choose another name."
            )
        }
        // An expired certificate gets a new key, because the caller may not know that it was revoked.
        let history = try CertificateHistory(of: path(certificate))
        let isValid =
            existing.map { $0.expiresAt > time(nil) && !revoked.contains($0) } == true
            && history?.isRevoked != true
        if !isValid || !has(key) || host.flatMap({ existing?.isValid(for: $0) }) == false {
            let hosts = [host.flatMap(HostName.init)].compactMap(\.self)
            let issued = try issue { authority throws(CertificateProblem) in
                try authority.issue(to: name, hosts: hosts, days: days, at: .now)
            }
            // The replaced certificate is needed to revoke it.
            let mark = ".replaced-\(existing?.id?.serial.prefix(8) ?? "")"
            for (file, suffix) in [(key, ""), (certificate, ""), (certificate, CertificateHistory.suffix)] {
                rename(path(file + suffix), path(file + mark + suffix))
            }
            if existing != nil {
                let advice =
                    " Once the old one is unused, run 'hsmcluster certificates revoke \(path(certificate + mark))'."
                Terminal.note("note: \(name.holder) gets a new key.\(isValid ? advice : "")".printable)
            }
            _ = try Certificates.Made(issued, named: stem, to: path(stem))
        }
        var files: [String: String] = [:]
        for file in ["ca.pem", certificate, key] { files[file] = try SetupBundle.content(of: path(file)) }
        return files
    }
}

extension [RevocationInfo] {
    func contains(_ certificate: CertificateChain) -> Bool {
        let id = certificate.id
        return contains { $0.holder == id?.holder && $0.serial == id?.serial }
    }
}

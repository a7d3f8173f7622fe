import ClusterModel
import Glibc
import PKCS11
import PasswordHash
import TokenHostLink

// The PIN's only way into the process. A file's content goes straight from read(2) into memory that is
// locked against swapping and zeroed afterwards. Of a file that others may read, or that is no plain file,
// nothing is used: the error tells what to do.

/// Reads PINs from their source.
struct PINReader {
    /// The source as configured.
    let source: PINSource
    /// What is in it, in messages: a PIN, or a passphrase.
    var what = "PIN"
    /// A PIN is the first line, a passphrase may have more.
    var hasLines = false

    /// What identifies the source's present content without reading it. Nil for a source that has no such
    /// thing, or isn't there.
    func fingerprint() -> [UInt64]? {
        guard let path = try? filePath() else { return nil }
        return SystemFile.fingerprint(path)
    }

    /// The PIN that the source holds now.
    func read() throws(EndpointFailure) -> SecretBytes {
        let stored = try bytes()
        var pin: SecretBytes
        do throws(PlainTextError) {
            pin = try SecretBytes(capacity: PlainText.capacity(for: stored.count)) {
                output throws(PlainTextError) in
                if let base = output.baseAddress { mlock(base, output.count) }
                return try stored.withUnsafeBytes { bytes throws(PlainTextError) in
                    try PlainText.read(bytes, into: output)
                }
            }
        } catch { throw unavailable("\(name) cannot be read, \(error): save it as UTF-8 text") }
        if hasLines { pin.removeTrailingNewlines() } else { pin.keepFirstLine() }
        guard pin.count > 0 else { throw unavailable("\(name) is empty: store the \(what) in it") }
        return pin
    }

    /// What stands in the source, without line ends at the end.
    func stored() throws(EndpointFailure) -> SecretBytes {
        var stored = try bytes()
        stored.removeTrailingNewlines()
        return stored
    }

    private func bytes() throws(EndpointFailure) -> SecretBytes {
        if let path = try filePath() { return try readFile(path) }
        return try readVariable()
    }

    /// What the source is called in messages.
    var name: String {
        switch source {
        case .file(let path): "the \(what) file \(path)"
        case .environment(let name): "the environment variable \(name)"
        case .credential(let name): "the systemd credential \(name)"
        }
    }

    private func filePath() throws(EndpointFailure) -> String? {
        switch source {
        case .file(let path): return path
        case .environment: return nil
        case .credential(let name):
            guard !name.isEmpty, !name.utf8.contains(UInt8(ascii: "/")) else {
                throw unavailable("'\(name)' is not a valid systemd credential name")
            }
            guard let directory = getenv("CREDENTIALS_DIRECTORY") else {
                throw unavailable(
                    "CREDENTIALS_DIRECTORY isn't set: add the credential to LoadCredential= in the unit")
            }
            // The packaged units load /etc/hsmcluster/credentials/NAME as the credential hsmcluster_NAME.
            let paths = [name, "hsmcluster_" + name].map { String(cString: directory) + "/" + $0 }
            return paths.first { access($0, F_OK) == 0 } ?? paths[0]
        }
    }

    private func readFile(_ path: String) throws(EndpointFailure) -> SecretBytes {
        let descriptor: Int32
        do {
            descriptor = try SystemFile.open(path, O_RDONLY | O_NONBLOCK)
        } catch {
            throw unavailable("\(name) can't be read: \(error)")
        }
        defer { close(descriptor) }
        var status = stat()
        guard fstat(descriptor, &status) == 0 else {
            throw unavailable("\(name) can't be read: \(SystemCallError("fstat"))")
        }
        guard status.st_mode & S_IFMT == S_IFREG else { throw unavailable("\(name) is not a regular file") }
        guard status.st_mode & 0o007 == 0 else {
            throw unavailable("\(name) is accessible to every user: chmod 600 it")
        }
        let capacity = PasswordHash.longest + 2
        return try SecretBytes(capacity: capacity) { buffer throws(EndpointFailure) in
            if let base = buffer.baseAddress { mlock(base, buffer.count) }
            var filled = 0
            while filled < buffer.count {
                let rest = UnsafeMutableRawBufferPointer(rebasing: buffer[filled...])
                let count = Glibc.read(descriptor, rest.baseAddress, rest.count)
                if count < 0 && errno == EINTR { continue }
                guard count >= 0 else {
                    throw unavailable("\(name) can't be read: \(SystemCallError("read"))")
                }
                if count == 0 { return filled }
                filled += count
            }
            throw unavailable("\(name) exceeds the maximum \(what) length (\(PasswordHash.longest) bytes)")
        }
    }

    private func readVariable() throws(EndpointFailure) -> SecretBytes {
        guard case .environment(let variable) = source, let value = getenv(variable) else {
            throw unavailable("\(name) isn't set: set it for hsmclusterd and restart it")
        }
        let length = strlen(value)
        guard length <= PasswordHash.longest else {
            throw unavailable("\(name) exceeds the maximum \(what) length")
        }
        return SecretBytes(capacity: length) { buffer in
            if let base = buffer.baseAddress {
                mlock(base, buffer.count)
                memcpy(base, value, min(length, buffer.count))
            }
            return length
        }
    }

    private func unavailable(_ detail: String) -> EndpointFailure {
        EndpointFailure(.pinUnavailable, detail: detail)
    }
}

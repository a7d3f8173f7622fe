internal import ClusterModel
internal import OperationWire

// Some HSMs choose the IV of an encryption and write it into the parameter. Such a result cannot be compared between
// HSMs, so AES-GCM first goes out in the form that can be, which a token host refuses if its HSM writes.

/// The result of an encryption or a key wrap.
struct Ciphertext {
    var bytes: [UInt8]
    /// The new content of each output field of the parameter; empty if unchanged.
    var outputs: [[UInt8]] = []
}

extension FlatMechanism {
    /// - Parameter send: Carries out the operation with the given form of this mechanism.
    func ciphertext(
        in view: DirectoryView, _ send: (FlatMechanism) throws(Refusal) -> OperationReply.Body
    ) throws(Refusal) -> Ciphertext {
        let body: OperationReply.Body
        do throws(Refusal) {
            body = try send(self)
        } catch {
            guard error == .parameter, !outputs.isEmpty, !mechanism.returnsOutputs,
                view.layouts.hasGeneralEncoding
            else { throw error }
            var accepting = self
            accepting.mechanism.values?.encoding = .general
            body = try send(accepting)
        }
        switch body {
        case .bytes(let bytes): return Ciphertext(bytes: bytes)
        case .bytesWithOutputs(let bytes, let written):
            guard written.count == outputs.count,
                zip(written, outputs).allSatisfy({ $0.isEmpty || $0.count == $1.count })
            else { throw .device }
            return Ciphertext(bytes: bytes, outputs: written)
        default: throw .device
        }
    }

    /// Writes to the application's parameter. That memory is valid, because the HSM wrote to it in the same call.
    func deliver(_ written: [[UInt8]]) {
        for (bytes, output) in zip(written, outputs) where !bytes.isEmpty {
            UnsafeMutableRawPointer(bitPattern: output.address)?.copyMemory(
                from: bytes, byteCount: bytes.count)
        }
    }
}

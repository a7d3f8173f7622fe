// Mechanism parameters that arrive from elsewhere: a structure of Cryptoki is numbers of the machine's word
// size and pointers to bytes or to further structures (PKCS#11 v2.40 §3.5 and the mechanism chapters), so a
// list of fields describes any of them. The memory is zeroed once nobody needs it: after the call, or after the whole
// encryption, as HSMs that make initialization vectors themselves write them there when they like.

internal import CP11Kit
import Glibc

/// One field of a mechanism's parameter.
package enum ParameterField: Hashable, Sendable {
    /// A CK_ULONG.
    case number(UInt)
    /// A CK_OBJECT_HANDLE.
    case object(ObjectHandle)
    /// Bytes inside the structure, a multiple of eight.
    case inline([UInt8])
    /// A pointer to bytes; null for none.
    case pointer([UInt8])
    /// A pointer to another structure, or to an array of them laid out one after the other; null for no
    /// field.
    indirect case structure([ParameterField])

    var objects: [ObjectHandle] {
        switch self {
        case .object(let object): [object]
        case .structure(let fields): fields.flatMap(\.objects)
        case .number, .inline, .pointer: []
        }
    }
}

/// What a parameter's pointers point to.
///
/// Safe to send: only the session that lends it to the module reaches it, and a session has one owner.
final class ParameterMemory: @unchecked Sendable {
    private var blocks: [UnsafeMutableRawBufferPointer] = []
    private var lent: [(block: UnsafeMutableRawBufferPointer, bytes: [UInt8])] = []

    deinit {
        for block in blocks {
            wipe(block)
            block.deallocate()
        }
    }

    /// Lays a structure out; the memory lives as long as this object.
    func place(_ fields: [ParameterField]) -> UnsafeMutableRawBufferPointer {
        var words: [UInt] = []
        for field in fields {
            switch field {
            case .number(let number): words.append(number)
            case .object(let handle): words.append(handle.rawValue)
            case .inline(let bytes):
                for start in stride(from: 0, to: bytes.count - bytes.count % 8, by: 8) {
                    var word: UInt = 0
                    withUnsafeMutableBytes(of: &word) { $0.copyBytes(from: bytes[start..<start + 8]) }
                    words.append(word)
                }
            case .pointer(let bytes): words.append(address(of: bytes.isEmpty ? nil : lend(bytes)))
            case .structure(let nested): words.append(address(of: nested.isEmpty ? nil : place(nested)))
            }
        }
        return words.withUnsafeBytes { copy($0) }
    }

    /// Throws CKR_MECHANISM_PARAM_INVALID when the module has written an initialization vector of its own: there is no
    /// way for it to the application, and without it nobody decrypts.
    func expectUnchanged(after function: Function) throws(PKCS11Error) {
        guard lent.allSatisfy({ $0.bytes.elementsEqual($0.block) }) else {
            throw PKCS11Error(function, .mechanismParameterInvalid)
        }
    }

    private func lend(_ bytes: [UInt8]) -> UnsafeMutableRawBufferPointer {
        let block = bytes.withUnsafeBytes { copy($0) }
        lent.append((block, bytes))
        return block
    }

    private func copy(_ bytes: UnsafeRawBufferPointer) -> UnsafeMutableRawBufferPointer {
        let block = UnsafeMutableRawBufferPointer.allocate(byteCount: bytes.count, alignment: 16)
        block.copyMemory(from: bytes)
        blocks.append(block)
        return block
    }

    private func address(of block: UnsafeMutableRawBufferPointer?) -> UInt {
        block?.baseAddress.map { UInt(bitPattern: $0) } ?? 0
    }
}

// Results that are there whole or not at all: written beside their place, and then moved there.

import Foundation

enum WholeFile {
    /// Before long work begins: whether a file can be written there at its end.
    /// - Parameter source: What must not be written over.
    static func check(_ path: String, besides source: String) throws(CommandFailure) {
        let place = place(of: path)
        var (target, other) = (stat(), stat())
        let isThere = stat(place, &target) == 0
        guard !isThere || target.st_mode & S_IFMT == S_IFREG else {
            throw .usage(
                "\(path.printable) is not a regular file.", whatToDo: "Specify a new or existing file.")
        }
        if isThere, stat(source, &other) == 0, (target.st_dev, target.st_ino) == (other.st_dev, other.st_ino)
        {
            throw .usage("\(path.printable) is also the input file.", whatToDo: "Specify a different file.")
        }
        let folder = URL(fileURLWithPath: place).deletingLastPathComponent().path
        guard access(folder, W_OK | X_OK) == 0 else { throw failure(path, errno) }
    }

    /// - Parameters:
    ///   - isSecret: Only the owner may read it. Others keep owner and mode of the file whose place they take.
    ///   - mayReplace: Whether there may be such a file.
    static func write(
        _ data: Data, to path: String, isSecret: Bool, mayReplace: Bool = true
    ) throws(CommandFailure) {
        let place = place(of: path)
        let beside = "\(place).\(UUID().uuidString)"
        let file = open(beside, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, isSecret ? 0o600 : 0o666)
        guard file >= 0 else { throw failure(path, errno) }
        let handle = FileHandle(fileDescriptor: file, closeOnDealloc: true)
        var old = stat()
        if !isSecret, stat(place, &old) == 0 {
            // Who may not give it away keeps it.
            _ = fchown(file, old.st_uid, old.st_gid)
            _ = fchmod(file, old.st_mode & 0o777)
        }
        do {
            try handle.write(contentsOf: data)
            try handle.synchronize()
        } catch {
            unlink(beside)
            throw .usage("\(path.printable) cannot be written: \(error.localizedDescription)")
        }
        guard mayReplace else {
            defer { unlink(beside) }
            guard link(beside, place) == 0 else { throw failure(path, errno) }
            return
        }
        guard rename(beside, place) == 0 else {
            let code = errno
            unlink(beside)
            throw failure(path, code)
        }
    }

    /// Behind a symbolic link, which stays.
    private static func place(of path: String) -> String {
        guard let resolved = realpath(path, nil) else { return path }
        defer { free(resolved) }
        return String(cString: resolved)
    }

    private static func failure(_ path: String, _ code: Int32) -> CommandFailure {
        guard code != EEXIST else {
            return .usage(
                "\(path.printable) already exists.", whatToDo: "Move it, or specify another path.")
        }
        return .usage(
            "\(path.printable) cannot be written: \(String(cString: strerror(code))).",
            whatToDo: "Specify a file in a writable directory.")
    }
}

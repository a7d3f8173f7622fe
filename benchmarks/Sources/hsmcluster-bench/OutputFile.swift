import ArgumentParser
import Foundation

// Results are written at the end of a run, so an unusable path is rejected before it starts.

func validateOutputFile(_ path: String, option: String) throws {
    let folder = URL(filePath: path).deletingLastPathComponent().path
    guard access(access(path, F_OK) == 0 ? path : folder, W_OK) == 0, access(path + "/.", F_OK) != 0 else {
        throw ValidationError("Cannot write \(path). Choose another file with \(option).")
    }
}

// SwiftPM requires a header. The target has only a constructor.

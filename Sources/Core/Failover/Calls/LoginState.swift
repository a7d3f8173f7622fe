// A token host learns of an application's login only when it asks for it, as after its restart or a failover.

/// The logins of one call.
struct LoginState {
    /// The routes that have rejected the password.
    var rejecting: EndpointSet = EndpointSet()
    private var due: EndpointSet = EndpointSet()
    /// The routes whose one repetition was used for another reason, such as a stale handle.
    private var repeatedWithoutLogin: EndpointSet = EndpointSet()

    /// Whether the next request to the route is the login.
    mutating func takeDue(on route: Int) -> Bool {
        defer { due.remove(route) }
        return due.contains(route)
    }

    mutating func noteRepetition(on route: Int) {
        if !due.contains(route) { repeatedWithoutLogin.insert(route) }
    }

    /// Returns whether the login joins the current attempt, because the route would get no further one.
    mutating func noteMissing(on route: Int) -> Bool {
        due.insert(route)
        defer { repeatedWithoutLogin.remove(route) }
        return repeatedWithoutLogin.contains(route)
    }
}

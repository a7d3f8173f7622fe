"""What a hostile page can't do, and what this one never keeps."""

import http.server
import threading
import time

from console import sign_in

POST = """
    const answer = await fetch(args[0] + '/v1/key-stores', {
        method: 'POST', mode: args[1], credentials: 'include', headers: { 'Content-Type': args[2] }, body: '{"name":"stolen"}',
    }).catch((error) => ({ error: String(error) }))
    return answer.error ?? answer.status"""


class AnotherSite(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.send_header("Content-Type", "text/html")
        self.end_headers()
        self.wfile.write(b"<title>another site</title>")

    def log_message(self, *_):
        pass


def run(browser, cluster, token, picture):
    page = browser.open(cluster.address(1) + "/")
    sign_in(page, token)
    assert page.run("return document.cookie") == ""
    kept = page.run("return [localStorage.length, sessionStorage.length, (await indexedDB.databases()).length]")
    assert kept == [0, 1, 0], f"the page keeps more than the tab's token: {kept}"
    assert page.call("Network.getCookies")["cookies"] == []

    # Markup from the cluster's data or from the address stays text.
    page.run("location.hash = '#/<img src=x onerror=alert(1)>'")
    page.sees("Overview")
    blocked = page.run("""
        try { document.body.innerHTML = '<b>x</b>'; return false } catch (error) { return error instanceof TypeError }""")
    assert blocked, "text can become markup"
    assert page.run("return fetch('https://127.0.0.1:1/').then(() => false, () => true)")

    # After signing out, a reload finds nothing that the next person could use.
    page.run("document.querySelector('.bar .tools button:last-child').click()")
    page.call("Page.reload")
    page.sees("Sign in")

    # From this machine, too: browsers let no other site get as far as a node here.
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), AnotherSite) as site:
        threading.Thread(target=site.serve_forever, daemon=True).start()
        stranger = browser.open(f"http://127.0.0.1:{site.server_port}/")
        for mode, kind in (("cors", "application/json"), ("no-cors", "text/plain"), ("no-cors", "application/json")):
            stranger.run(POST, cluster.address(1), mode, kind)
        site.shutdown()
    names = [store["name"] for store in cluster.hsmcluster("keystore", "list")]
    assert "stolen" not in names, "another site's page has changed the cluster"
    # That stands in the audit; that somebody has opened the console without a certificate is no attempt at anything.
    end = time.monotonic() + 60
    while not any("origin-refused" in each["outcome"] for each in cluster.audit()):
        assert time.monotonic() < end, "nothing of it stands in the audit"
        time.sleep(0.5)
    assert not [each for each in cluster.audit() if each["action"] == "GET /v1/me"]

"""What a hostile page can't do, and what this one never keeps."""

import http.server
import threading

import pytest

from e2e.console.console import NEW_INSTALLATION, sign_in
from e2e.support.commands import wait_for

pytestmark = pytest.mark.needs("console")

POST = """
    const answer = await fetch(args[0] + '/v1/key-stores', {
        method: 'POST', mode: args[1], credentials: 'include', headers: { 'Content-Type': args[2] },
        body: '{"name":"stolen"}',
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


@pytest.fixture
def other_site():
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), AnotherSite) as site:
        threading.Thread(target=site.serve_forever, daemon=True).start()
        yield f"http://127.0.0.1:{site.server_port}/"
        site.shutdown()


@pytest.mark.short
@NEW_INSTALLATION
def test_other_sites_change_nothing_and_no_secret_is_kept(browser, cluster, token, other_site):
    page = browser.open(cluster.url(1) + "/")
    sign_in(page, token)
    assert page.run("return document.cookie") == ""
    kept = page.run("return [localStorage.length, sessionStorage.length, (await indexedDB.databases()).length]")
    assert kept == [0, 1, 0], f"the page keeps more than the tab's token: {kept}"
    assert page.call("Network.getCookies")["cookies"] == []

    # Markup from the cluster's data or from the address stays text.
    page.run("location.hash = '#/<img src=x onerror=alert(1)>'")
    page.sees("Overview")
    blocked = page.run("""
        try { document.body.innerHTML = '<b>x</b>'; return false }
        catch (error) { return error instanceof TypeError }""")
    assert blocked, "text can become markup"
    # Only the page's security policy prevents this request.
    assert page.run("return fetch(args[0], { mode: 'no-cors' }).then(() => false, () => true)", other_site)

    # After signing out, a reload finds nothing that the next person could use.
    page.run("document.querySelector('.bar .tools button:last-child').click()")
    page.call("Page.reload")
    page.sees("Sign in")

    # From this machine, too: browsers let no other site get as far as a node here.
    stranger = browser.open(other_site)
    for mode, kind in (("cors", "application/json"), ("no-cors", "text/plain"), ("no-cors", "application/json")):
        stranger.run(POST, cluster.url(1), mode, kind)
    names = [store["name"] for store in cluster.json("keystore", "list")]
    assert "stolen" not in names, "another site's page has changed the cluster"
    # That stands in the audit; that somebody has opened the console without a certificate is no attempt at anything.
    wait_for("the audit record", lambda: any("origin-refused" in each["outcome"] for each in cluster.audit()))
    assert not [each for each in cluster.audit() if each["action"] == "GET /v1/me"]

"""What the console reports when one attempt at a change has no result and the next one fails."""

import pytest

pytestmark = pytest.mark.needs("console")

# Sends a change, for which the nodes give the responses in args[0]. A null stands for a lost connection.
CHANGE = """
    const { change } = await import(new URL('cluster.js', document.querySelector('script[type=module]').src))
    const original = window.fetch
    window.fetch = async (url, options) => {
        if (options?.method !== 'POST') return original(url, options)
        const problem = args[0].shift()
        if (!problem) throw new TypeError('Failed to fetch')
        return Response.json(problem, { status: problem.status })
    }
    return change('/v1/master-keys').catch((error) => error.code).finally(() => { window.fetch = original })"""

UNKNOWN = {"code": "outcome-unknown", "status": 504, "retryable": True}
NO_QUORUM = {"code": "no-quorum", "status": 503, "retryable": True}
NO_HSMS = {"code": "not-enough-endpoints", "status": 503, "retryable": True}
TAKEN = {"code": "label-taken", "status": 409, "retryable": False}


@pytest.mark.short
@pytest.mark.cluster(nodes=1, key=False)
def test_only_a_verdict_resolves_an_earlier_attempt(browser, cluster):
    page = browser.open(cluster.url(1) + "/")
    page.sees("Sign in")
    assert page.run(CHANGE, [NO_QUORUM, NO_HSMS]) == "not-enough-endpoints"
    assert page.run(CHANGE, [UNKNOWN, NO_HSMS]) == "outcome-unknown"
    assert page.run(CHANGE, [None, NO_HSMS]) == "outcome-unknown"
    assert page.run(CHANGE, [UNKNOWN, TAKEN]) == "label-taken"

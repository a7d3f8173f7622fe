"""Two people: what one asks for, the other approves; then it is carried out once, by itself, or by hand after a reload."""

from console import sign_in, view


def run(browser, cluster, token, picture):
    cluster.hsmcluster("keystore", "add", "HSM Keystore")
    cluster.call("/v1/policy", {"approvals": ["generate"]})
    first = browser.open(cluster.address(1) + "/")
    sign_in(first, token)
    view(first, "Master keys")
    first.click("Generate new master key")
    first.click("OK")
    first.click("Yes, generate it")
    first.sees("It needs approval")

    second = browser.open(cluster.address(2) + "/")
    sign_in(second, cluster.token("second", "custodian"))
    view(second, "Approvals")
    second.sees("Generate a master key")
    picture(second, "approvals")
    second.click("Approve", "td button")
    second.click("Approve", "dialog button")
    second.sees("Approved.")

    first.sees("The master key CMS MK 4099 has been generated")
    assert len(cluster.hsmcluster("masterkey", "list")) == 1
    second.click("Close")

    # The page that asked is gone, and so is the leader: the request is still there.
    first.click("Close")
    first.click("Generate new master key")
    first.fill("Comment", "after a reload")
    first.click("OK")
    first.click("Yes, generate it")
    first.sees("It needs approval")
    first.call("Page.reload")
    second.click("Approve", "td button")
    second.click("Approve", "dialog button")
    second.sees("can now execute the request")
    leader = cluster.leader()
    cluster.script("kill", "node", str(leader))
    first = browser.open(cluster.address(leader % 3 + 1) + "/")
    sign_in(first, token)
    view(first, "Approvals")
    first.click("Execute", "td button")
    first.sees("after a reload")
    first.click("Execute", "dialog button")
    first.sees("Done.")
    keys = cluster.hsmcluster("masterkey", "list")
    assert [key["comment"] for key in keys] == ["", "after a reload"], keys
    cluster.script("start", "node", str(leader))
    assert first.complaints == second.complaints == []

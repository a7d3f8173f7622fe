"""Reads from the status of a node whether it has recovered from a fault."""


def is_linked(status):
    """Whether the node with this status has a leader and a link to every other voter.

    A restarted node is `alive` as soon as one peer has connected to it. Each peer does that after its own backoff.
    """
    if not status or not status.get("leader"):
        return False
    peers = {one["id"] for one in status["nodes"] if not one["isLocal"] and one.get("membership", "voter") == "voter"}
    # Releases before 0.4.0 report no links.
    return any(one["isLocal"] and peers <= set(one.get("links", peers)) for one in status["nodes"])


def recovery_problem(cluster, node, committed):
    """Why a node has not recovered yet, or None."""
    status = cluster.status(node)
    if not is_linked(status) or status["appliedIndex"] < committed:
        return f"node {node} is not linked, or lags: {status and status['warnings']}"
    usable = {
        (seen["node"], endpoint["name"])
        for endpoint in status["endpoints"]
        for seen in endpoint.get("observedBy", [])
        if endpoint["inService"] and not endpoint.get("missingKeys") and seen["state"] == "in service"
    }
    if unusable := sorted(set(cluster.routes) - usable):
        return f"node {node} reports the routes {unusable} as unusable: {status['warnings']}"
    voters = [one for one in status["nodes"] if one["state"] == "alive" and one.get("membership", "voter") == "voter"]
    # Released programs report no health.
    are_healthy = all(one.get("health", "healthy") == "healthy" for one in status["nodes"])
    return None if len(voters) == len(cluster.nodes) and are_healthy else f"node {node} reports {status['nodes']}"

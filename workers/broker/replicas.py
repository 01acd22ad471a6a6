"""Check regularly that the cluster's nodes are running, and that the queues and the journal have their replicas on them."""

from handlers.operations.alert_keys import AlertKey
from messages.errors import PmpError
from workers.broker.comparison import missing_replicas
from workers.broker.management import Management
from workers.broker.topology import plan_topology
from workers.infrastructure.service_loop import FailureTracker


async def check_nodes(management: Management, failures: FailureTracker) -> int:
    """Report the nodes that are down. Return 0, so that the service loop sleeps."""
    component = AlertKey("broker_node_down", machine=failures.machine).text
    try:
        stopped_nodes = await management.list_stopped_nodes()
    except PmpError:
        stopped_nodes = None
    if stopped_nodes is None:
        await failures.keep(component)
        return 0
    failure = None
    if stopped_nodes:
        subject = "A RabbitMQ node is" if len(stopped_nodes) == 1 else "RabbitMQ nodes are"
        failure = f"{subject} down or unreachable: {', '.join(stopped_nodes)}"
    await failures.report(component, failure)
    return 0


async def check_replicas(management: Management, failures: FailureTracker) -> int:
    """Report missing replicas. Nodes that join a cluster get none by themselves.

    Return 0, so that the service loop sleeps.
    """
    component = AlertKey("replicas_missing", machine=failures.machine).text
    try:
        nodes = await management.nodes()
        queues = {queue.name: queue for queue in await management.queues()} if nodes and len(nodes) > 1 else {}
    except PmpError:
        nodes = None
    if nodes is None:
        await failures.keep(component)
        return 0
    names = ", ".join(finding.subject for finding in missing_replicas(plan_topology(), queues, nodes))
    failure = f"Too few replicas for a cluster of {len(nodes)} nodes: {names}" if names else None
    await failures.report(component, failure)
    return 0

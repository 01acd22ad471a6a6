"""The manifests are valid, and their own commands, variables and probes run a site on real servers."""

import asyncio
import json
import re
import tomllib
import urllib.request
from contextlib import ExitStack
from dataclasses import replace
from urllib.parse import urlsplit

import kubernetes_validate
import pytest

from frontends.local.sample_account import add_test_account
from tests.helpers.clock import find_zone_at_noon
from tests.helpers.first_history import get_first_history
from tests.helpers.http_api import basic
from tests.helpers.looking import read_rows
from tests.helpers.mail_sink import certificate
from tests.helpers.ports import free_port
from tests.helpers.repository import ROOT
from tests.helpers.servers import fresh_database, wait_until
from tests.helpers.site import SEALING_KEY
from tests.installations.dovecot import dovecot_mailbox, list_uids
from tests.installations.pods import MANIFESTS, Cluster, find_pod_spec, read_resources
from tests.installations.reminders import get_review_reminder, wait_for_email
from tests.installations.site_servers import drug_directory, smtp_server
from workers import factory
from workers.infrastructure import pool_sizes
from workers.settings import load_settings

KUBERNETES_VERSION = "1.33"
FILES = sorted(str(file.relative_to(MANIFESTS)) for file in MANIFESTS.rglob("*.yaml") if file.stem != "kustomization")
PHARMACY = {"dea": "BX1234563", "name": "Example", "dispenser_kind": "pharmacy", "contact_email": "rx@example.org"}


@pytest.mark.long
@pytest.mark.parametrize("file", FILES)
def test_a_manifest_fits_the_kubernetes_schema(file):
    for resource in read_resources(file):
        kubernetes_validate.validate(resource, KUBERNETES_VERSION, strict=True)


@pytest.mark.parametrize("file", FILES)
def test_a_manifest_has_the_restrictions_that_the_tests_apply(file):
    workload, *services = read_resources(file)
    pod = find_pod_spec(workload)
    assert (pod["securityContext"]["runAsNonRoot"], pod["enableServiceLinks"]) == (True, False)
    for container in (*pod.get("initContainers", ()), *pod["containers"]):
        assert (container["image"], container["securityContext"]["readOnlyRootFilesystem"]) == ("pmp", True)
    for service in services:
        assert service["spec"]["selector"] == workload["spec"]["template"]["metadata"]["labels"]
        assert service["spec"]["ports"][0]["targetPort"] in [port["name"] for port in pod["containers"][0]["ports"]]


def test_the_kustomization_names_every_manifest_and_this_release():
    text = (MANIFESTS / "kustomization.yaml").read_text()
    assert sorted(re.findall(r"- ([\w.]+)$", text, re.MULTILINE)) == [file.partition("/")[0] for file in FILES]
    version = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["version"]
    assert read_resources("kustomization.yaml")[0]["images"][0]["newTag"] == version


@pytest.mark.parametrize("file", ["worker.yaml", "relay.yaml"])
def test_a_rollout_whose_new_pods_fail_leaves_an_old_one(file):
    (deployment,) = read_resources(file)
    spec = deployment["spec"]
    assert spec["strategy"]["rollingUpdate"]["maxUnavailable"] < spec["replicas"]
    assert spec["minReadySeconds"] > 0
    assert "startupProbe" in find_pod_spec(deployment)["containers"][0]


def test_the_manual_gives_the_connections_of_a_rollout():
    total = 0
    for role in ("worker", "relay", "scheduler", "web"):
        spec = read_resources(f"{role}.yaml")[0]["spec"]
        surge = spec["strategy"].get("rollingUpdate", {}).get("maxSurge", 0) if "strategy" in spec else 1
        own = pool_sizes.count_main_connections([role]) + pool_sizes.count_server_connections([role])
        child = pool_sizes.count_bulk_connections([role]) if role == "worker" else 0
        total += (spec["replicas"] + surge) * (own + child)
    assert total <= 80
    assert f"{total} during a rollout" in (ROOT / "docs/operations/containers.md").read_text()


def fill_in(file, **values):
    """Return a settings file of deploy/ with these values, as the manual describes."""
    text = re.sub("@[A-Z]+_KEY@", SEALING_KEY, (ROOT / "deploy" / file).read_text())
    for name, value in values.items():
        line = f"{name} = {json.dumps(value)}"
        text, count = re.subn(rf"(?m)^{name} = .*", line, text)
        text = text if count else f"{line}\n{text}"
    return text


async def open_test_account(database_url):
    async with factory.open_store(load_settings(store=database_url)) as store:
        await add_test_account(store, factory.now())


def start(stack, cluster, *files):
    """Start the pods side by side, and return them when all are ready."""
    pods = [stack.enter_context(cluster.pod(file).started()) for file in files]
    for pod in pods:
        pod.wait_for_log("Ready: ")
        assert pod.failing_probes() == []
    return pods


def check_http_api(web, amqp_url, mail_folder):
    """An ingress forwards plain HTTP with the public host name."""
    login = urlsplit(amqp_url)
    ticket = (ROOT / "messages/samples/ticket.opened.json").read_bytes()
    headers = {
        "Host": "api.pmp.example.org",
        "Authorization": basic(login.username, login.password),
        "Content-Type": "application/json",
        "Idempotency-Key": "ticket-1",
    }
    request = urllib.request.Request(f"http://127.0.0.1:{web.ports['api']}/messages/ticket.opened", ticket, headers)
    with urllib.request.urlopen(request, timeout=60) as response:
        assert response.status in (200, 202)
    wait_for_email(mail_folder, "ticket.opened", json.loads(ticket)["requester_email"])


def check_bounces(cluster, database_url):
    bounce = (ROOT / "tests/unit/notifier/reports/postfix_unknown_user.eml").read_bytes()
    with dovecot_mailbox(cluster.folder) as (mailbox, login):
        for content in (bounce, b"Subject: Out of office\n\nBack on Monday.\n", bounce):
            mailbox.append("INBOX", None, None, content)
        cluster.store("pmp-imap", login)
        cluster.store("pmp-bounces", {"read_imap.py": (MANIFESTS / "bounces/read_imap.py").read_text()})
        assert "Bounces published: 2." in cluster.pod("bounces/cronjob.yaml").run_to_end()
        assert list_uids(mailbox) == [2]
    query = "SELECT count(*) FROM inbox WHERE kind = 'mail.bounced'"
    wait_until(lambda: read_rows(database_url, query, ()) == [(1,)], "the workers have the bounce")


def check_restore(cluster, lost_url, backup_url):
    """Run the commands of the manual's restore in the pod that it names, which must outlast the stop."""
    section = (ROOT / "docs/operations/containers.md").read_text().partition("## Restore")[2].partition("\n## ")[0]
    (shell,) = read_resources("shell.yaml")
    (stopped_app,) = re.findall(r"kubectl delete .* -l app=(\S+)", section)
    assert [file for file in FILES if read_resources(file)[0]["metadata"]["labels"]["app"] != stopped_app] == [
        "shell.yaml"
    ]
    cluster.store("pmp", {"pmp.toml": (cluster.folder / "pmp/pmp.toml").read_text().replace(lost_url, backup_url)})
    pmp = cluster.pod("shell.yaml").terminal()
    assert "recovery.due" in pmp("doctor", code=1)
    for command in re.findall(rf"kubectl exec -it deploy/{shell['metadata']['name']} -- pmp (.*)", section):
        pmp(*command.split())
    for table in ("inbox", "tickets", "dispensations"):
        query = f"SELECT {table}::text FROM {table} ORDER BY 1"
        assert read_rows(backup_url, query, ()) == read_rows(lost_url, query, ()) != []
    assert "recovery." not in pmp("doctor")


def check_optional_servers(stack, cluster, amqp_url, public_key):
    portal_settings = fill_in(
        "portal.toml", amqp_url=amqp_url, portal_sealing_key=public_key, unverified_hosts=["0.0.0.0"]
    )
    cluster.store("pmp-portal", {"portal.toml": portal_settings})
    cluster.store("pmp-sftp", {"sftp.toml": fill_in("sftp.toml", amqp_url=amqp_url)})
    portal, sftp = start(stack, cluster, "portal.yaml", "sftp.yaml")
    assert portal.get("portal", "/health") == 200
    assert [portal.stop(), sftp.stop()] == [0, 0]


@pytest.mark.release
@pytest.mark.tool
def test_the_manifests_run_a_site_with_two_workers_and_a_journal(rabbitmq, amqp_url, postgres, tmp_path):
    cluster, mail_folder, zone = Cluster(tmp_path), tmp_path / "mail", find_zone_at_noon()
    user = urlsplit(amqp_url).username
    ca_file, tls_context = certificate(tmp_path)
    with ExitStack() as stack:
        database_url = stack.enter_context(fresh_database(postgres, empty=True))
        settings = fill_in(
            "pmp.toml",
            amqp_url=amqp_url,
            management_url=rabbitmq.management_url,
            store=database_url,
            transport="smtp",
            smtp_host="127.0.0.1",
            smtp_port=stack.enter_context(smtp_server(mail_folder, tls_context)),
            smtp_tls="starttls",
            drug_directory_url=stack.enter_context(drug_directory(tmp_path)),
            unverified_hosts=["0.0.0.0"],
            time_zone=zone,
        )
        cluster.store("pmp", {"pmp.toml": settings.replace("\npmp = ", f"\n{user} = "), "ca.crt": ca_file.read_text()})

        assert "settings.overridden" not in cluster.pod("upgrade.yaml").run_to_end()
        assert "mount a volume at /tmp" in cluster.pod("relay.yaml").run_to_end(code=78, without_mount="/tmp")
        asyncio.run(open_test_account(database_url))
        (first_relay,) = start(
            stack, cluster, "relay.yaml"
        )  # Only a backup from after the first start can be recovered.
        assert first_relay.stop() == 0
        backup_url = stack.enter_context(fresh_database(replace(postgres, template=urlsplit(database_url).path[1:])))
        pods = start(stack, cluster, "worker.yaml", "worker.yaml", "relay.yaml", "scheduler.yaml", "web.yaml")
        worker, *_, web = pods
        assert urlsplit(database_url).path in re.search(".*database_opened.*", worker.log())[0]
        pmp = cluster.pod("shell.yaml").terminal()

        cluster.pod("drugs.yaml").run_to_end()
        assert "oxycodone" in pmp("drugs", "show", "00406051201").lower()
        (cluster.desk / "pharmacy.json").write_text(json.dumps(PHARMACY | {"submitters": [user]}))
        pmp("publish", "dispenser.registered", "pharmacy.json", "--wait")
        get_first_history(pmp, mail_folder)
        get_review_reminder(pmp, mail_folder, zone)
        check_http_api(web, amqp_url, mail_folder)
        check_bounces(cluster, database_url)
        check_optional_servers(stack, cluster, amqp_url, pmp("keys", "public").strip())

        pmp("pause", "pmp.ticket", "--why", "Maintenance")
        wait_until(lambda: worker.get("health", "/ready") == 503, "the worker has paused the queue")
        assert [pod.failing_probes() for pod in pods] == [[]] * len(pods)
        assert read_rows(database_url, "SELECT count(*) FROM processes WHERE stopped_at IS NULL", ()) == [(len(pods),)]
        assert [pod.stop() for pod in pods] == [0] * len(pods)

        check_restore(cluster, database_url, backup_url)
        assert [pod.stop() for pod in start(stack, cluster, "relay.yaml")] == [0]


@pytest.mark.tool
@pytest.mark.long
def test_sigterm_ends_a_container_that_still_waits_for_its_database(tmp_path):
    cluster = Cluster(tmp_path)
    keys = f'audit_keys = {{ a1 = "{SEALING_KEY}" }}\nsealing_keys = {{ k1 = "{SEALING_KEY}" }}'
    cluster.store("pmp", {"pmp.toml": f'store = "postgresql://pmp@127.0.0.1:{free_port()}/pmp"\n{keys}'})
    with cluster.pod("scheduler.yaml").started() as pod:
        pod.wait_for_log("waits_for_store")
        assert pod.stop() == 143

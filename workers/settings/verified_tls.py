"""Decide which connections must use verified TLS (rule 63). One rule covers PostgreSQL, RabbitMQ and the mail server.

A connection to another machine must be encrypted. The server must prove its name with a certificate that this machine trusts.
Only the hosts in PMP_UNVERIFIED_HOSTS are exempt.
"""

import os
import ssl
from collections.abc import Collection, Iterable, Mapping
from ipaddress import ip_address
from urllib.parse import parse_qsl, urlsplit

from messages.errors import Misconfigured
from messages.tls import ClientTls, shared_client_context
from store.contract import is_postgres


def refuse_unverified(hosts: Iterable[str], exempt: Collection[str], remedy: str) -> None:
    """Refuse a connection without verified TLS, unless it stays on this machine or its host is exempt.

    Raises:
        ValueError: names the host, the remedy, and the setting that exempts the host.
    """
    if insecure_hosts := _hosts_requiring_tls(hosts, exempt):
        host = insecure_hosts[0]
        raise ValueError(
            f"the connection to {host} must use verified TLS (rule 63): {remedy}. "
            f"To allow an unverified connection, set PMP_UNVERIFIED_HOSTS='[\"{host}\"]'"
        )


def refuse_unverified_address(url: str, exempt: Collection[str]) -> None:
    """Refuse an AMQP, HTTP or PostgreSQL URL that would connect to another machine without verified TLS."""
    parts = urlsplit(url)
    options = _parse_query(url)
    if is_postgres(url):
        if options.get("sslmode", "verify-full") != "verify-full":
            refuse_unverified(_postgres_hosts(url), exempt, "use sslmode=verify-full, or omit sslmode")
    elif parts.scheme in {"amqp", "http"}:
        refuse_unverified([parts.hostname or ""], exempt, f"begin the URL with {parts.scheme}s://")
    # This reads all pairs of the query, because the option may occur more than once.
    elif any(name == "no_verify_ssl" and value != "0" for name, value in parse_qsl(parts.query)):
        refuse_unverified(
            [parts.hostname or ""], exempt, "remove no_verify_ssl; use cafile=… for your own certificate authority"
        )


def postgres_tls(url: str, exempt: Collection[str]) -> ssl.SSLContext | None:
    """Return the TLS context that verifies a PostgreSQL server, or None to leave the decision to the URL and the driver.

    Raises:
        Misconfigured: a certificate file of the address cannot be read.
    """
    options = _parse_query(url)
    if "sslmode" in options:
        must_verify = options["sslmode"] == "verify-full"
    else:
        must_verify = bool(_hosts_requiring_tls(_postgres_hosts(url), exempt))
    if not must_verify:
        return None
    ca_file = options.get("sslrootcert") or os.environ.get("PGSSLROOTCERT")
    # asyncpg ignores all these parameters when it gets a context.
    tls = ClientTls(
        purpose="postgres",
        ca_file=None if ca_file == "system" else ca_file,
        certificate_file=options.get("sslcert"),
        key_file=options.get("sslkey"),
        key_password=options.get("sslpassword", ""),
        revocation_file=options.get("sslcrl") or os.environ.get("PGSSLCRL"),
        minimum_version=_tls_version(options, "ssl_min_protocol_version"),
        maximum_version=_tls_version(options, "ssl_max_protocol_version"),
    )
    try:
        return shared_client_context(tls)
    except OSError as error:
        raise Misconfigured(f"A certificate file in PMP_STORE cannot be used ({type(error).__name__}).") from None


def _tls_version(options: Mapping[str, str], parameter: str) -> ssl.TLSVersion | None:
    """Return the version that the address names, if any. Nothing before TLS 1.2 is used."""
    if not (name := options.get(parameter)):
        return None
    if name.lower() not in {"tlsv1", "tlsv1.1", "tlsv1.2", "tlsv1.3"}:
        raise Misconfigured(f"{parameter} in PMP_STORE must be TLSv1.2 or TLSv1.3.")
    return ssl.TLSVersion.TLSv1_3 if name.endswith("3") else ssl.TLSVersion.TLSv1_2


def _hosts_requiring_tls(hosts: Iterable[str], exempt: Collection[str]) -> list[str]:
    exempt_hosts = {host.lower() for host in exempt}
    return [host for host in hosts if not _is_this_machine(host) and host.lower() not in exempt_hosts]


def _is_this_machine(host: str) -> bool:
    if host in {"", "localhost"} or host.startswith("/"):  # a Unix socket
        return True
    try:
        return ip_address(host).is_loopback
    except ValueError:
        return False


def _parse_query(url: str) -> Mapping[str, str]:
    return dict(parse_qsl(urlsplit(url).query))


def _postgres_hosts(url: str) -> list[str]:
    """Return every host of a PostgreSQL address. It may name several, or leave them to the environment."""
    options = _parse_query(url)
    _, _, hosts_in_url = urlsplit(url).netloc.rpartition("@")
    fallbacks = (options.get("host"), options.get("service"), os.environ.get("PGHOST"), os.environ.get("PGSERVICE"))
    host_list = hosts_in_url or next(filter(None, fallbacks), "")
    hosts = []
    for host in host_list.split(","):
        if host.startswith("/"):  # The directory of a Unix socket.
            hosts.append(host)
        else:
            hosts.append(urlsplit(f"//{host}").hostname or "")
    return hosts

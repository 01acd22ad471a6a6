"""Tell from which network address a request came."""

from ipaddress import IPv6Address, ip_address

from starlette.requests import Request


def get_client_address(request: Request) -> str:
    """Return the client's IP address, or "unknown".

    Uvicorn takes the address from ``X-Forwarded-For`` only if the peer is in ``FORWARDED_ALLOW_IPS``. A careless proxy
    passes on whatever the client wrote there, so other text is dropped, including the zone after "%" in an IPv6 address.
    """
    host = request.client.host if request.client else ""
    try:
        address = ip_address(host.partition("%")[0])
    except ValueError:
        return "unknown"
    return str((address.ipv4_mapped or address) if isinstance(address, IPv6Address) else address)

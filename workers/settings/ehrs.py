"""The settings of an electronic health record system (EHR) that launches the portal from a patient's chart (SMART on FHIR)."""

import re
from typing import Annotated, Final

from pydantic import AfterValidator, BaseModel, ConfigDict, Field, SecretStr, field_validator

_ORIGIN: Final = r"(https://([A-Za-z0-9-]+(\.[A-Za-z0-9-]+)*|\[[0-9A-Fa-f:]+\])|http://(127\.0\.0\.1|localhost|\[::1\]))(:[0-9]{1,5})?"


def _validate_url(url: str) -> str:
    if not re.fullmatch(rf"{_ORIGIN}(/[^\s?#]*)?", url):
        raise ValueError("must be a URL that begins with https:// (http:// only on loopback), without a query string")
    return url


def _validate_origin(url: str) -> str:
    if not re.fullmatch(f"{_ORIGIN}/?", url):
        raise ValueError("must be an origin such as https://ehr.example.org (http:// only on loopback), without a path")
    return url.removesuffix("/")


class EhrSettings(BaseModel):
    """One EHR. The issuer stays as it is written, because ID tokens must name it exactly."""

    model_config = ConfigDict(frozen=True, extra="forbid", hide_input_in_errors=True)

    fhir_url: Annotated[str, AfterValidator(_validate_url), AfterValidator(lambda url: url.rstrip("/"))]
    issuer: Annotated[str, AfterValidator(_validate_url)]
    client_id: str = Field(pattern=r"^[ -~]+$")
    client_secret: SecretStr = SecretStr("")
    frame_origins: tuple[Annotated[str, AfterValidator(_validate_origin)], ...] = ()

    @field_validator("client_secret")
    @classmethod
    def _require_printable_ascii(cls, secret: SecretStr) -> SecretStr:
        if not re.fullmatch(r"[ -~]*", secret.get_secret_value()):
            raise ValueError("must contain only printable ASCII characters")
        return secret


def _validate_entries(ehrs: dict[str, EhrSettings]) -> dict[str, EhrSettings]:
    if not all(re.fullmatch(r"[a-z0-9][a-z0-9_-]{0,31}", name) for name in ehrs):
        raise ValueError("must use names of up to 32 lowercase letters, digits, - and _")
    if len({ehr.fhir_url for ehr in ehrs.values()}) < len(ehrs):
        raise ValueError("contains the same fhir_url twice, so a launch could match either entry")
    return ehrs


Ehrs = Annotated[dict[str, EhrSettings], AfterValidator(_validate_entries)]
"""By name. The name is part of the redirect URI."""

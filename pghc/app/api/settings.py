"""Settings of an API node."""

import os
import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from ipaddress import ip_address
from typing import Any

lazy from fastapi.telemetry import TelemetryConfig

from pghc.app.writers.choosing import check_name
from pghc.errors import BadInput
from pghc.host.environments import api_token

#: For FastAPI: send nothing to another host, whatever the environment says.
NO_TELEMETRY: TelemetryConfig = {"tracing": False, "metrics": False, "logs": False, "auto_configure": False}


@dataclass(frozen=True)
class Settings:
    """Settings of an API node. docs/lab/http-api.md describes them.

    ``origins``: pages of these origins may call; ``*`` allows all. ``live_page``: its address, for a link.
    """

    writer: str = "causal"
    host: str = "127.0.0.1"
    port: int = 8080
    token: str = field(default="", repr=False)
    origins: tuple[str, ...] = ()
    append_seconds: float = 10.0
    log_level: str = "info"
    live_page: str = ""

    def __post_init__(self) -> None:
        """Check the settings. Raises `BadInput`."""
        check_name(self.writer)
        if self.token and not re.fullmatch(r"[!-~]{16,512}", self.token):
            raise BadInput("the API's token must be 16 to 512 visible ASCII characters")
        if not self.token and not is_loopback(self.host):
            raise BadInput(
                f"without a token the API listens on loopback only, not on {self.host}", "Set PGHC_API_TOKEN_FILE."
            )
        for origin in self.origins:
            if origin != "*" and (not re.fullmatch(r"https?://[^/\s]+", origin) or origin != origin.lower()):
                raise BadInput(f"{origin!r} is not an origin", "Write https://example.org:8443, or * for all origins.")
        if not 0 <= self.port <= 65_535 or not 0 < self.append_seconds <= 600:
            raise BadInput(f"port {self.port}, append_seconds {self.append_seconds:g}: out of range")
        if self.log_level not in ("debug", "info", "warning", "error"):
            raise BadInput(f"there is no log level {self.log_level!r}")
        if self.live_page and not re.fullmatch(r"https?://[^\s<>\"']+", self.live_page):
            raise BadInput(f"{self.live_page!r} is not the address of a page", "Write http://127.0.0.1:8090/.")

    @classmethod
    def from_environment(cls, environment: Mapping[str, str] = os.environ, **given: Any) -> Settings:
        """Read the variables ``PGHC_API_...`` of docs/lab/http-api.md. Arguments ``given`` take precedence.

        Raises `BadInput`.
        """
        found: dict[str, Any] = {}
        for name in ("writer", "log_level", "live_page"):
            if value := environment.get(f"PGHC_API_{name.upper()}"):
                found[name] = value
        if token := api_token(environment):
            found["token"] = token
        if origins := environment.get("PGHC_API_ORIGINS"):
            found["origins"] = tuple(origin.strip() for origin in origins.split(",") if origin.strip())
        if seconds := environment.get("PGHC_API_APPEND_SECONDS"):
            try:
                found["append_seconds"] = float(seconds)
            except ValueError as error:
                raise BadInput(f"PGHC_API_APPEND_SECONDS is {seconds!r}, not a number") from error
        return cls(**found | given)


def is_loopback(host: str) -> bool:
    if host == "localhost":
        return True
    try:
        return ip_address(host).is_loopback
    except ValueError:
        return False

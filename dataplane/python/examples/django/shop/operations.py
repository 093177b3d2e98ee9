"""The web application and the worker share these definitions."""

from dataclasses import dataclass

from fairlead import Operation


@dataclass
class Export:
    number: int


export_invoice = Operation(
    "invoice.export", payload=Export, result=str, attempts_max=20, backoff=(0.5, 60), timeout=60
)

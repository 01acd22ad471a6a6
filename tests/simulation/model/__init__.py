"""The rules of the programme in slow and simple Python. Nothing is shared with handlers or store, and nothing is precomputed."""

from tests.simulation.model.month import Month

__all__ = ["Month"]

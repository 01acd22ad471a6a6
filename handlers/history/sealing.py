"""Provide the encryption of answers with patient data (rule 108). It is defined in ``messages``, where the client finds it."""

from messages.answer_sealing import make_key, open_sealed, public_part, read_public_key, seal

__all__ = ["make_key", "open_sealed", "public_part", "read_public_key", "seal"]

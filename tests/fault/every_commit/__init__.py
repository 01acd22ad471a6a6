"""Play one piece of work without servers, and fail one of its effects."""

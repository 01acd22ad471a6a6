"""The pages of the portal. Each module registers its own with ``routing.page``."""

"""What can happen in a story. A step's defaults are its usual case, and a step that is impossible does nothing."""

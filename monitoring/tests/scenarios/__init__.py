"""Each scenario causes a failure, finds it in the alerts and panels, and repairs it."""

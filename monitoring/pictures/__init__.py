"""Draws the dashboards without Grafana. `tests/run.sh FOLDER --pictures` starts this."""

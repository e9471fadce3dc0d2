"""Tests of the alerts and dashboards. `run.sh` starts them."""

---
monitoring_cluster: thalweg
monitoring_scrape_interval: 15s
monitoring_retention: 15d
monitoring_alertmanagers: []
# Prometheus has no login, and Grafana reaches it on the same host.
monitoring_prometheus_listener: 127.0.0.1:9090
monitoring_grafana: true
monitoring_grafana_port: 3000
monitoring_grafana_environment: {}

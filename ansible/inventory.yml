---
# An example: three hosts in three racks. README.md has every variable.
thalweg:
  hosts:
    broker-1: {ansible_host: 10.20.0.11, thalweg_node_id: 1, thalweg_rack: a}
    broker-2: {ansible_host: 10.20.0.12, thalweg_node_id: 2, thalweg_rack: b}
    broker-3: {ansible_host: 10.20.0.13, thalweg_node_id: 3, thalweg_rack: c}
  vars:
    thalweg_founders: [broker-1, broker-2, broker-3]
    thalweg_release: ../target/packages/thalweg_0.5.0-1_amd64.deb
    # For the monitoring host. Metrics need no login.
    thalweg_expose_metrics: true
    # The schema registry, on port 8081 of each broker.
    # thalweg_registry: true
    # The HTTP proxy, on port 8082 of each broker.
    # thalweg_proxy: true
    # The console, on port 8080 of each broker. Without TLS it binds to 127.0.0.1.
    # thalweg_console: true
    thalweg_properties:
      default.replication.factor: 3
      min.insync.replicas: 2

monitoring:
  hosts:
    monitor-1: {ansible_host: 10.20.0.20}

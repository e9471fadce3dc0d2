---
argument_specs:
  main:
    short_description: A host with Prometheus and Grafana for the brokers of the inventory
    options:
      monitoring_cluster:
        type: str
        description: The value of the label cluster
      monitoring_scrape_interval:
        type: str
        description: The interval of scrapes and rule evaluations
      monitoring_retention:
        type: str
        description: The time for which Prometheus keeps samples
      monitoring_alertmanagers:
        type: list
        elements: str
        description: Alertmanagers, as host:port. Without one, alerts notify nobody
      monitoring_prometheus_listener:
        type: str
        description: The address of Prometheus, which has no login
      monitoring_grafana:
        type: bool
        description: Whether to install Grafana
      monitoring_grafana_password:
        type: str
        no_log: true
        description: The password of the user admin. Grafana reads it only at its first start
      monitoring_grafana_deb:
        type: str
        description: A .deb on the control host, used instead of Grafana's apt repository
      monitoring_grafana_port:
        type: int
        description: The port of Grafana, which serves plain HTTP on all addresses
      monitoring_grafana_environment:
        type: dict
        no_log: true
        description: Further GF_ variables, such as those for TLS; hidden from Ansible's output

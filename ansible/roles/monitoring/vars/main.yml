---
# Derived values. Inventories do not set these.

__monitoring_sources: "{{ role_path }}/../../../monitoring"
__monitoring_rule_files: [recording.yml, alerts.yml]
__monitoring_dashboards_dir: /etc/grafana/thalweg-dashboards
__monitoring_brokers: "{{ groups['thalweg'] | map('extract', hostvars) }}"
__monitoring_prometheus_url: http://{{ monitoring_prometheus_listener | regex_replace('^(0[.]0[.]0[.]0|.::])?:', '127.0.0.1:') }}

__monitoring_prometheus_config:
  global:
    scrape_interval: "{{ monitoring_scrape_interval }}"
    evaluation_interval: "{{ monitoring_scrape_interval }}"
  rule_files: ["/etc/prometheus/rules/*.yml"]
  alerting:
    alertmanagers:
      - static_configs:
          - targets: "{{ monitoring_alertmanagers }}"
  scrape_configs:
    # The rules and dashboards need this job name and the label `cluster`.
    - job_name: thalweg
      static_configs:
        - targets: "{{ __monitoring_brokers | map(attribute='__thalweg_scrape_target') | sort }}"
          labels: {cluster: "{{ monitoring_cluster }}"}

__monitoring_grafana_own_environment:
  GF_SERVER_HTTP_PORT: "{{ monitoring_grafana_port }}"
  GF_SECURITY_ADMIN_PASSWORD: "{{ monitoring_grafana_password }}"
  GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: "{{ __monitoring_dashboards_dir }}/cluster.json"

__monitoring_grafana_provisioning:
  datasources:
    apiVersion: 1
    datasources:
      - name: Thalweg Prometheus
        uid: thalweg-prometheus
        type: prometheus
        access: proxy
        url: "{{ __monitoring_prometheus_url }}"
        # Grafana derives $__rate_interval from this.
        jsonData: {timeInterval: "{{ monitoring_scrape_interval }}"}
  dashboards:
    apiVersion: 1
    providers:
      - name: thalweg
        folder: Thalweg
        type: file
        options: {path: "{{ __monitoring_dashboards_dir }}"}

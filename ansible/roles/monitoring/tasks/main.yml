---
- name: Check the variables
  ansible.builtin.import_tasks: check.yml

- name: Look for Prometheus
  ansible.builtin.stat:
    path: /usr/bin/prometheus
  register: __monitoring_prometheus

# A dry run cannot update apt's lists, which a new host may lack.
- name: Install Prometheus
  ansible.builtin.apt:
    name: prometheus
    install_recommends: false
    update_cache: true
    # The package would start a server on all addresses.
    policy_rc_d: 101
  when: not __monitoring_prometheus.stat.exists and not ansible_check_mode

- name: Configure Prometheus
  ansible.builtin.import_tasks: prometheus.yml
  when: __monitoring_prometheus.stat.exists or not ansible_check_mode

- name: Install and configure Grafana
  ansible.builtin.include_tasks: grafana_package.yml
  when: monitoring_grafana | bool

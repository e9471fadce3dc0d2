---
# The reload comes first, because its signal would kill a process that has just started.
- name: Reload Prometheus
  ansible.builtin.systemd_service:
    name: prometheus
    state: reloaded

- name: Restart Prometheus
  ansible.builtin.systemd_service:
    name: prometheus
    state: restarted

- name: Restart Grafana
  ansible.builtin.systemd_service:
    name: grafana-server
    state: restarted
    daemon_reload: true

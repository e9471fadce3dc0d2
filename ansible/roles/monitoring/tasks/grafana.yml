---
# Both systemd and the package's shell scripts read this file.
- name: Write Grafana's settings
  ansible.builtin.blockinfile:
    path: /etc/default/grafana-server
    block: |
      {% for name, value in __monitoring_grafana_own_environment | combine(monitoring_grafana_environment) | dictsort %}
      {{ name }}={{ value | quote }}
      {% endfor %}
    group: grafana
    mode: "0640"
  no_log: true
  notify: Restart Grafana

- name: Copy the dashboards
  ansible.builtin.copy:
    src: "{{ __monitoring_sources }}/grafana/"
    dest: "{{ __monitoring_dashboards_dir }}/"
    mode: "0644"
    directory_mode: "0755"
  diff: false

- name: Provision the data source and the dashboards
  ansible.builtin.copy:
    content: "{{ __monitoring_grafana_provisioning[item] | to_nice_yaml(indent=2) }}"
    dest: /etc/grafana/provisioning/{{ item }}/thalweg.yaml
    group: grafana
    mode: "0640"
  loop: "{{ __monitoring_grafana_provisioning | list }}"
  notify: Restart Grafana

- name: Apply changes to Grafana
  ansible.builtin.meta: flush_handlers

- name: Start Grafana
  ansible.builtin.systemd_service:
    name: grafana-server
    state: started
    enabled: true

- name: Wait until Grafana listens
  ansible.builtin.wait_for:
    host: "{{ monitoring_grafana_environment.GF_SERVER_HTTP_ADDR | default('127.0.0.1') }}"
    port: "{{ monitoring_grafana_port }}"
  when: not ansible_check_mode

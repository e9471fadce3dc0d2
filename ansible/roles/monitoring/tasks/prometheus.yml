---
- name: Set Prometheus' flags
  ansible.builtin.lineinfile:
    path: /etc/default/prometheus
    regexp: ^ARGS=
    line: ARGS="--web.listen-address={{ monitoring_prometheus_listener }} --storage.tsdb.retention.time={{ monitoring_retention }}"
    backup: true
  notify: Restart Prometheus

- name: Create the directory for rules
  ansible.builtin.file:
    path: /etc/prometheus/rules
    state: directory
    mode: "0755"

- name: Copy the rules
  ansible.builtin.copy:
    src: "{{ __monitoring_sources }}/prometheus/{{ item }}"
    dest: /etc/prometheus/rules/thalweg-{{ item }}
    mode: "0644"
    validate: promtool check rules %s
  loop: "{{ __monitoring_rule_files }}"
  notify: Reload Prometheus

- name: Write the scrape configuration
  ansible.builtin.copy:
    content: |
      # Written by Ansible: change the inventory instead.
      {{ __monitoring_prometheus_config | to_nice_yaml(indent=2) }}
    dest: /etc/prometheus/prometheus.yml
    mode: "0644"
    backup: true
    validate: promtool check config %s
  notify: Reload Prometheus

- name: Apply changes to Prometheus
  ansible.builtin.meta: flush_handlers

- name: Start Prometheus
  ansible.builtin.systemd_service:
    name: prometheus
    state: started
    enabled: true

- name: Wait for a scrape of each broker
  ansible.builtin.uri:
    url: "{{ __monitoring_prometheus_url }}/api/v1/targets"
    use_proxy: false
  register: __monitoring_scrapes
  until:
    - __monitoring_scrapes.status == 200
    - __monitoring_scrapes.json.data.activeTargets | rejectattr('health', 'eq', 'unknown') | length == groups['thalweg'] | length
  retries: 150
  delay: 2
  when: not ansible_check_mode

# A broker that is down is a case for an alert, and must not block its monitoring.
- name: Report brokers that Prometheus cannot scrape
  ansible.builtin.debug:
    msg: "{{ item }}. Check that the broker runs, that site.yml has applied thalweg_expose_metrics, and that no firewall blocks the port."
  loop: "{{ __monitoring_scrapes.json.data.activeTargets | default([]) | selectattr('health', 'eq', 'down') | map(attribute='lastError') }}"

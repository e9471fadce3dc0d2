---
- name: Wait until every broker is up and every partition in sync
  block:
    - name: Ask the cluster
      ansible.builtin.command: /usr/local/bin/thalweg cluster health
      register: __thalweg_health
      changed_when: false
      check_mode: false
      # 1 is a cluster that is not whole, or a broker that does not answer. Waiting helps against nothing else.
      until: __thalweg_health.rc != 1
      retries: "{{ [thalweg_whole_timeout | int // 2, 1] | max }}"
      delay: 2
  rescue:
    - name: Give up
      ansible.builtin.fail:
        msg: >-
          {{ ['The cluster is not healthy, so no more brokers will be stopped.']
             + __thalweg_health.stdout_lines + (__thalweg_health.stderr_lines or [__thalweg_health.msg]) }}

---
- name: Install the unit that tunes the host at each boot
  ansible.builtin.copy:
    dest: /etc/systemd/system/thalweg-tune.service
    content: |
      # Written by Ansible: change thalweg_tune instead.
      {{ lookup('ansible.builtin.file', 'thalweg-tune.service') }}

      [Service]
      ExecStart=
      ExecStart={{ __thalweg_programs }}/thalweg host tune --only {{ thalweg_tune | join(',') }} {{ thalweg_data_dirs | join(' ') }}
    owner: root
    group: root
    mode: "0644"
  register: __thalweg_tuning

- name: Run it
  ansible.builtin.systemd_service:
    name: thalweg-tune.service
    daemon_reload: true
    enabled: true
    state: "{{ 'restarted' if __thalweg_tuning is changed else 'started' }}"
  when: not (ansible_check_mode and __thalweg_tuning is changed)

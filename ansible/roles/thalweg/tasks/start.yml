---
# __thalweg_start is the state for systemd: started or restarted.

# Not waited for here: founders serve only when all of them run, and Ansible may come to the last of them later.
- name: Have systemd start it
  ansible.builtin.systemd_service:
    name: thalweg.service
    daemon_reload: true
    enabled: true
    state: "{{ __thalweg_start }}"
    no_block: true

- name: Wait until it serves
  when: not ansible_check_mode
  block:
    - name: Look whether it serves
      ansible.builtin.command:
        argv: "{{ __thalweg_status }}"
      register: __thalweg_state
      changed_when: false
      until: __thalweg_state.rc == 0 or __thalweg_state.stdout is search('[(]auto-restart|failed [(]Result')
      retries: "{{ thalweg_ready_timeout }}"
      delay: 1
  rescue:
    - name: Read its log
      ansible.builtin.command: journalctl --unit=thalweg.service --lines=10 --output=cat
      register: __thalweg_log
      changed_when: false

    - name: Give up
      ansible.builtin.fail:
        # A host that failed ends the run for all.
        msg: "{{ ['This broker is ready. Another host failed.'] if __thalweg_state.rc | default(1) == 0 else __thalweg_silent }}"
      vars:
        __thalweg_silent: "{{ ['The broker on ' ~ inventory_hostname ~ ' is not ready. Its log ends with:'] + __thalweg_log.stdout_lines }}"

---
# The last step before a broker is stopped: the program of its unit judges the files that it would start with.

- name: Check the files of the next start
  ansible.builtin.shell:
    executable: /bin/bash
    cmd: |
      set -o pipefail
      program=$(sed -n 's|^ExecStart=\(.*/thalwegd\) /run/.*|\1|p' /etc/systemd/system/thalweg.service)
      cat /etc/thalweg/server.properties /etc/thalweg/secret.properties | "$program" --check /dev/stdin
  register: __thalweg_verdict
  changed_when: false
  failed_when: false
  no_log: true

- name: Stop the broker only if they are good
  ansible.builtin.assert:
    that: __thalweg_verdict.rc == 0
    fail_msg: "{{ ['The broker was not stopped, because it would not start again:'] + __thalweg_verdict.stderr_lines }}"
    quiet: true

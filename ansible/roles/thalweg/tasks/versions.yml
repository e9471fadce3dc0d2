---
# A release forms a cluster only with the release before it. These checks come before any broker changes.

- name: Ask the release for its version
  ansible.builtin.command: "{{ __thalweg_release_dir }}/thalweg --version"
  register: __thalweg_offered
  changed_when: false
  check_mode: false

- name: Check that the role suits the release
  ansible.builtin.assert:
    that: __thalweg_offered.stdout is not match(__thalweg_before_0_4)
    fail_msg: "thalweg_release is {{ __thalweg_offered.stdout }}, and this role needs 0.4.0 or later. Use the role of that release."
    quiet: true

# It prints nothing on a new host, and on one whose broker is stopped.
- name: Ask the running broker's release for its version
  ansible.builtin.shell: systemctl --quiet is-active thalweg.service && /usr/local/bin/thalweg --version  # noqa: command-instead-of-module
  register: __thalweg_running
  changed_when: false
  check_mode: false
  failed_when: false

- name: Check that the brokers can be upgraded one by one
  ansible.builtin.assert:
    that: __thalweg_running.stdout is not match(__thalweg_before_0_4) or __thalweg_offered.stdout is match('thalweg 0[.]4[.]')
    fail_msg:
      - "This broker runs {{ __thalweg_running.stdout }}, which forms no cluster with {{ __thalweg_offered.stdout }}."
      - "Stop all brokers: ansible thalweg --become -m ansible.builtin.systemd_service -a 'name=thalweg state=stopped'"
      - Then run site.yml again. To avoid the downtime, upgrade to 0.4.0 first.
    quiet: true

---
# One host at a time.

- name: Check that the cluster can do without this broker
  ansible.builtin.import_tasks: whole.yml
  when: not ansible_check_mode

- name: Check that the broker can start again
  ansible.builtin.import_tasks: verify.yml
  when: not ansible_check_mode

- name: Restart the broker
  ansible.builtin.import_tasks: start.yml
  vars:
    __thalweg_start: restarted

- name: Wait for the cluster
  ansible.builtin.import_tasks: whole.yml
  when: not ansible_check_mode

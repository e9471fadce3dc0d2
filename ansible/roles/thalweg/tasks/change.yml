---
# For a broker that runs with something else than it should: one host at a time.

- name: Check that the cluster can do without this broker
  ansible.builtin.import_tasks: whole.yml
  when: not ansible_check_mode

- name: Configure the broker
  ansible.builtin.import_tasks: configure.yml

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

- name: Find releases that are no longer used
  ansible.builtin.find:
    paths: /opt/thalweg
    file_type: directory
    excludes: "{{ __thalweg_release_dir | basename }}"
  register: __thalweg_old
  when: not ansible_check_mode

- name: Remove them
  ansible.builtin.file:
    path: "{{ item.path }}"
    state: absent
  loop: "{{ __thalweg_old.files | default([]) }}"
  loop_control:
    label: "{{ item.path }}"

---
# For a broker that demands io_uring.

- name: Check the kernel
  ansible.builtin.assert:
    that: ansible_facts['kernel'] is version('5.11', '>=')
    fail_msg: >-
      This host has Linux {{ ansible_facts['kernel'] }}, and io_uring needs 5.11 or newer.
      Set thalweg.io.backend to auto in thalweg_properties.
    quiet: true

- name: Look whether the kernel allows io_uring
  ansible.builtin.command: cat /proc/sys/kernel/io_uring_disabled
  register: __thalweg_io_uring
  changed_when: false
  check_mode: false
  failed_when: false

- name: Say that there is nothing to set
  ansible.builtin.debug:
    msg: This kernel has no kernel.io_uring_disabled, so there is nothing to set.
  when: __thalweg_io_uring.rc != 0

# 2 is nobody, 1 is a group. Where everybody may use it, it stays so.
- name: Allow io_uring to the broker
  when: __thalweg_io_uring.stdout | default('0', true) != '0'
  block:
    - name: Allow it at each start of the host
      ansible.builtin.copy:
        dest: /etc/sysctl.d/90-thalweg.conf
        content: |
          # The broker does all its reading and writing by io_uring.
          kernel.io_uring_group = {{ __thalweg_group.gid }}
          kernel.io_uring_disabled = 1
        owner: root
        group: root
        mode: "0644"
      register: __thalweg_sysctl

    - name: Allow it now
      ansible.builtin.command: sysctl --load=/etc/sysctl.d/90-thalweg.conf
      when: __thalweg_sysctl is changed or __thalweg_io_uring.stdout == '2'
      changed_when: true

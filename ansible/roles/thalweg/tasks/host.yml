---
- name: Make the group
  ansible.builtin.group:
    name: thalweg
    system: true
  register: __thalweg_group

- name: Make the user
  ansible.builtin.user:
    name: thalweg
    group: thalweg
    system: true
    create_home: false
    home: /nonexistent
    shell: /usr/sbin/nologin
  register: __thalweg_user

# The tasks behind this one would ask for a user that a dry run does not make.
- name: Note whether this is a dry run on a new host
  ansible.builtin.set_fact:
    __thalweg_dry_and_new: "{{ ansible_check_mode and __thalweg_user is changed }}"

- name: Look whether the kernel allows io_uring
  ansible.builtin.command: cat /proc/sys/kernel/io_uring_disabled
  register: __thalweg_io_uring
  changed_when: false
  check_mode: false
  failed_when: false

- name: Say that there is nothing to set
  ansible.builtin.debug:
    msg: This kernel has no kernel.io_uring_disabled (added in Linux 6.6), so all users may use io_uring.
  when: __thalweg_io_uring.rc != 0

# 2 is nobody, 1 is a group. Where everybody may use it, it stays so.
- name: Allow io_uring to the broker
  when:
    - __thalweg_io_uring.stdout | default('0', true) != '0'
    - not __thalweg_dry_and_new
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

---
# The secret by which brokers know each other, the same on all hosts. It is on the hosts alone: made once, and taken from another host later.

- name: Look for the secret on this host
  ansible.builtin.slurp:
    src: /etc/thalweg/nodes.secret
  register: __thalweg_secret_here
  failed_when: false
  no_log: true

# 0 says that it is, 1 that it is not, 2 that there is no broker yet.
- name: Look whether its broker is set up with it
  ansible.builtin.command: grep --count --fixed-strings 'thalweg.rpc.secret.file={{ __thalweg_secret_file }}' /etc/thalweg/server.properties
  register: __thalweg_secret_used
  changed_when: false
  check_mode: false
  failed_when: false

- name: Begin with what the hosts of this run have
  ansible.builtin.set_fact:
    __thalweg_secret: "{{ __thalweg_found | default([''], true) | first }}"
    __thalweg_strangers_taken: "{{ __thalweg_here | selectattr('__thalweg_secret_used.rc', 'eq', 1) | list | length > 0 }}"
  run_once: true
  no_log: true
  vars:
    __thalweg_here: "{{ ansible_play_hosts_all | map('extract', hostvars) | selectattr('__thalweg_secret_used', 'defined') | list }}"
    __thalweg_found: >-
      {{ __thalweg_here | map(attribute='__thalweg_secret_here') | selectattr('content', 'defined') | map(attribute='content')
         | map('ansible.builtin.b64decode') | list }}

- name: Ask the other hosts
  ansible.builtin.include_tasks: secret_elsewhere.yml
  loop: "{{ __thalweg_hosts | difference(ansible_play_hosts_all) }}"
  loop_control:
    loop_var: __thalweg_elsewhere

- name: Make a secret where no host has one
  ansible.builtin.set_fact:
    __thalweg_secret: "{{ lookup('ansible.builtin.password', '/dev/null', length=64, chars=['abcdef', 'digits']) }}\n"
  run_once: true
  no_log: true
  when: __thalweg_secret == ''

# A broker reads it when it starts. What is there stays: it may have been given a second line.
- name: Write the secret
  ansible.builtin.copy:
    dest: "{{ __thalweg_secret_file }}"
    content: "{{ __thalweg_secret }}"
    force: false
    owner: root
    group: thalweg
    mode: "0640"
  no_log: true

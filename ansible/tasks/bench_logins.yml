---
# For bench.yml: a key for this run, with which the first load host can start only the others' generators.

- name: Make the key
  ansible.builtin.shell:
    chdir: "{{ __work.path }}"
    cmd: ssh-keygen -q -t ed25519 -N '' -C thalweg-bench -f key && cat key.pub
    creates: key
  register: __key
  when: inventory_hostname == __first

- name: Read each host's user and host keys
  ansible.builtin.shell:
    cmd: id --user --name && cat /etc/ssh/ssh_host_*_key.pub
  register: __login
  changed_when: false

- name: Authorize the key
  ansible.builtin.lineinfile:
    path: ~/.ssh/authorized_keys
    line: restrict,command="cat | {{ __work.path }}/bench run /dev/stdin --json" {{ hostvars[__first]['__key'].stdout }}
    create: true
    mode: "0600"
  when: inventory_hostname in __others

- name: Write the others' host keys
  ansible.builtin.copy:
    dest: "{{ __work.path }}/known_hosts"
    mode: "0600"
    content: |
      {% for host in __others %}
      {% for key in hostvars[host]['__login'].stdout_lines[1:] %}
      {{ host }} {{ key }}
      {% endfor %}
      {% endfor %}
  when: inventory_hostname == __first

- name: Write the others' addresses
  ansible.builtin.copy:
    dest: "{{ __work.path }}/ssh_config"
    mode: "0600"
    content: |
      BatchMode yes
      RequestTTY no
      IdentitiesOnly yes
      IdentityFile key
      UserKnownHostsFile known_hosts
      {% for host in __others %}
      Host {{ host }}
        HostKeyAlias {{ host }}
        HostName {{ hostvars[host].ansible_host | default(host) }}
        Port {{ hostvars[host].ansible_port | default(22) }}
        User {{ hostvars[host]['__login'].stdout_lines[0] }}
      {% endfor %}
  when: inventory_hostname == __first

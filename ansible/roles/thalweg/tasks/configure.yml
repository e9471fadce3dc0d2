---
# What a broker reads when it starts, so this comes right before its start, and for one that runs only in its turn.

- name: Install the package
  ansible.builtin.import_tasks: package.yml
  when: __thalweg_is_package

- name: Tune the host
  ansible.builtin.include_tasks: tune.yml
  when: thalweg_tune | length > 0

- name: Write server.properties
  ansible.builtin.copy:
    dest: /etc/thalweg/server.properties
    content: "{{ __thalweg_server_text }}"
    owner: root
    group: thalweg
    mode: "0640"

- name: Write secret.properties
  ansible.builtin.copy:
    dest: /etc/thalweg/secret.properties
    content: "{{ __thalweg_secret_text }}"
    owner: root
    group: thalweg
    mode: "0640"
  no_log: true

- name: Write further files
  ansible.builtin.copy:
    dest: /etc/thalweg/{{ item.key }}
    content: "{{ item.value }}"
    owner: root
    group: thalweg
    mode: "0640"
  loop: "{{ thalweg_files | dict2items }}"
  no_log: true

- name: Write what the command line needs
  ansible.builtin.copy:
    dest: /etc/thalweg/client.properties
    content: "{{ __thalweg_client_text }}"
    owner: root
    group: root
    mode: "0600"
  no_log: true

- name: Install the command line
  ansible.builtin.template:
    src: thalweg.sh.j2
    dest: /usr/local/bin/thalweg
    owner: root
    group: root
    mode: "0755"

- name: Install the unit
  ansible.builtin.copy:
    dest: /etc/systemd/system/thalweg.service
    content: "{{ __thalweg_unit_text }}"
    owner: root
    group: root
    mode: "0644"

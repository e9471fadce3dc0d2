---
# Their group is left open, because each installation of the RPM resets it.
- name: Make the directories
  ansible.builtin.file:
    path: "{{ item }}"
    state: directory
    owner: root
    mode: "0755"
  loop: [/etc/thalweg, /opt/thalweg]

- name: Install the tools
  ansible.builtin.import_tasks: tools.yml

- name: Bring the release to the host
  ansible.builtin.import_tasks: release.yml

- name: Check the releases
  ansible.builtin.import_tasks: versions.yml
  # A dry run brings no release that could be asked.
  when: __thalweg_installed.stat.exists or not ansible_check_mode

- name: Check thalweg_apply
  ansible.builtin.include_tasks: apply_check.yml
  vars:
    __thalweg_checker: "{{ __thalweg_release_dir }}/thalweg"
  when:
    - thalweg_apply != {}
    # Hosts without Thalweg do not get here in a dry run, so apply.yml checks it then.
    - not ansible_check_mode

- name: Encrypt the data directories
  ansible.builtin.include_tasks: encryption.yml
  when: thalweg_encryption != 'none'

- name: Make the data directories
  ansible.builtin.file:
    path: "{{ item }}"
    state: directory
    owner: thalweg
    group: thalweg
    mode: "0750"
  loop: "{{ __thalweg_written_dirs }}"

- name: Label files for SELinux
  ansible.builtin.include_tasks: selinux.yml
  when: ansible_facts['selinux']['status'] | default('') == 'enabled'

- name: Allow io_uring
  ansible.builtin.import_tasks: io_uring.yml
  when: __thalweg_all_properties['thalweg.io.backend'] == 'io_uring'

- name: See to the secret that brokers share
  ansible.builtin.include_tasks: secret.yml
  when:
    - __thalweg_makes_secret
    - __thalweg_installed.stat.exists or not ansible_check_mode

# They change in the broker's turn, with the settings that belong to them. So their content is checked only then (verify.yml).
- name: Look at further files
  ansible.builtin.stat:
    path: /etc/thalweg/{{ item }}
  loop: "{{ thalweg_files | list }}"
  register: __thalweg_further

- name: Check the settings
  when:
    - __thalweg_installed.stat.exists or not ansible_check_mode
    - not ansible_check_mode or not __thalweg_secret_property or __thalweg_secret_here.content is defined
    # A dry run leaves io_uring switched off.
    - not (ansible_check_mode and __thalweg_sysctl is changed)
  block:
    - name: Ask the release what it thinks of them
      ansible.builtin.command:
        cmd: "{{ __thalweg_release_dir }}/thalwegd --check /dev/stdin"
        stdin: "{{ __thalweg_server_text ~ __thalweg_secret_text }}"
      register: __thalweg_opinion
      changed_when: false
      check_mode: false
      failed_when: false
      no_log: true

    - name: Go on only if they are good
      ansible.builtin.assert:
        that: __thalweg_opinion.rc == 0 or (__thalweg_awaits_files and not __thalweg_has_wrong_line)
        fail_msg: "{{ ['The broker would not start with these settings:'] + __thalweg_opinion.stderr_lines }}"
        quiet: true
      vars:
        __thalweg_awaits_files: >-
          {{ __thalweg_further.results | map(attribute='stat.checksum', default='') | list
             != thalweg_files.values() | map('hash', 'sha1') | list }}
        # The settings themselves are judged before any file that they name is read.
        __thalweg_has_wrong_line: "{{ __thalweg_opinion.stderr is match('thalwegd: /dev/stdin:') }}"

# 0 is a broker that serves, not one that is still on its way.
- name: Look whether the broker serves
  ansible.builtin.command:
    argv: "{{ __thalweg_status }}"
  register: __thalweg_state
  changed_when: false
  check_mode: false
  # 3 is one that does not, 4 one that is not there.
  failed_when: __thalweg_state.rc not in [0, 3, 4]

- name: Look what it runs with
  ansible.builtin.command: cut --delimiter=' ' --fields=1 /run/thalweg/started-with
  register: __thalweg_started_with
  changed_when: false
  check_mode: false
  failed_when: false

- name: Note whether it is to be changed in its turn
  ansible.builtin.set_fact:
    __thalweg_to_change: "{{ __thalweg_state.rc == 0 and __thalweg_started_with.stdout_lines != __thalweg_wanted }}"

- name: Measure the drives
  ansible.builtin.import_tasks: drives.yml
  when:
    - __thalweg_started_with.rc != 0
    - __thalweg_state.rc != 0
    - not ansible_check_mode

- name: Configure and start it
  when: not __thalweg_to_change
  block:
    - name: Configure the broker
      ansible.builtin.import_tasks: configure.yml

    - name: Start the broker
      ansible.builtin.import_tasks: start.yml
      vars:
        __thalweg_start: "{{ 'started' if __thalweg_started_with.stdout_lines == __thalweg_wanted else 'restarted' }}"

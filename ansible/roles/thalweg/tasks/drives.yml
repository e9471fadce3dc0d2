---
# Before the first start, and on a host whose broker is down: measuring writes some GiB.

- name: Look whether the file systems take direct writes
  ansible.builtin.command: dd if=/dev/zero of={{ item }}/.direct bs=65536 count=1 oflag=direct
  args:
    creates: "{{ item }}/meta.properties"
  loop: "{{ thalweg_data_dirs }}"
  register: __thalweg_direct
  changed_when: false
  failed_when: false

- name: Remove what was written
  ansible.builtin.file:
    path: "{{ item }}/.direct"
    state: absent
  loop: "{{ thalweg_data_dirs }}"
  changed_when: false

- name: Check that they do
  ansible.builtin.assert:
    that: item.rc == 0
    fail_msg: "{{ item.item }} does not support direct writes (O_DIRECT). Put it on ext4 or xfs. dd reported: {{ item.stderr }}"
    quiet: true
  loop: "{{ __thalweg_direct.results }}"
  loop_control:
    label: "{{ item.item }}"

- name: Measure the drives
  ansible.builtin.command: >-
    {{ __thalweg_release_dir }}/thalweg-bench probe {{ item }} --out {{ item }}/thalweg-probe.json
    {{ '' if thalweg_probe == 'default' else '--' ~ thalweg_probe }}
  args:
    creates: "{{ item }}/thalweg-probe.json"
  loop: "{{ thalweg_data_dirs }}"
  register: __thalweg_probe
  when: thalweg_probe != 'none'

- name: Say where it has to be done again
  ansible.builtin.debug:
    msg: >-
      Other processes used the CPUs during the probe of {{ item.item }}, so its result is inconclusive.
      Measure again before the host is in use: stop the broker, remove {{ item.item }}/thalweg-probe.json, run site.yml.
  loop: "{{ __thalweg_probe.results | default([]) }}"
  loop_control:
    label: "{{ item.item }}"
  when: "'DISTURBED' in item.stdout | default('')"

# The limits are this shell's, and the unit has its own.
- name: Check the host
  ansible.builtin.command: "{{ __thalweg_release_dir }}/thalweg host check --json {{ thalweg_data_dirs | join(' ') }}"
  register: __thalweg_host
  changed_when: false
  # A failed check is only reported.
  failed_when: __thalweg_host.stdout | length == 0

- name: Say what could be better
  ansible.builtin.debug:
    msg: ["{{ item.check }}: {{ item.found }}", "why: {{ item.why }}", "how: {{ item.how }}"]
  loop: >-
    {{ (__thalweg_host.stdout | default('{}') | from_json).checks | default([]) | selectattr('status', 'in', ['warning', 'failed'])
       | rejectattr('check', 'in', ['open-files', 'locked-memory'] + thalweg_tune) | list }}
  loop_control:
    label: "{{ item.check }}"

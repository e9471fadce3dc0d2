---
# Compares the cluster with a running Kafka, from the hosts of the group `load`:
# ansible-playbook bench.yml --extra-vars 'bench_program=../target/dist/thalweg-bench bench_kafka=HOST:PORT'

- name: Check the inventory
  hosts: all[0]
  gather_facts: false
  tasks:
    - name: Check that a host generates the load
      ansible.builtin.assert:
        that: groups.load | default([]) | length > 0
        fail_msg: Put at least one host into the inventory's group `load`.
        quiet: true

- name: Run the headline loads
  hosts: load
  gather_facts: false
  any_errors_fatal: true
  vars:
    __first: "{{ ansible_play_hosts_all[0] }}"
    __others: "{{ ansible_play_hosts_all[1:] }}"
    __broker: "{{ hostvars[groups.thalweg[0]] }}"
    __address: "{{ __broker.thalweg_address | default(__broker.ansible_host) | default(groups.thalweg[0]) }}"
    __thalweg: "{{ bench_thalweg | default(__address ~ ':9092') }}"
    __report: "{{ bench_report | default(playbook_dir ~ '/../target/rack') }}"
  tasks:
    - name: Check that the program is named
      ansible.builtin.assert:
        that: bench_program is defined
        fail_msg: "Specify thalweg-bench on the control host: --extra-vars bench_program=PATH"
        quiet: true

    - name: Check that no earlier report is overwritten
      ansible.builtin.assert:
        that: (__report ~ '/results.jsonl') is not exists
        fail_msg: "{{ __report }} has a report. Specify another directory: --extra-vars bench_report=PATH"
        quiet: true

    - name: Measure
      when: not ansible_check_mode
      block:
        # In /tmp, many hosts run no programs.
        - name: Make a directory
          ansible.builtin.tempfile:
            state: directory
            path: "~"
            prefix: thalweg-bench-
          register: __work

        - name: Copy the program
          ansible.builtin.copy:
            src: "{{ bench_program }}"
            dest: "{{ __work.path }}/bench"
            mode: "0755"

        - name: Let the first host start the others' generators
          ansible.builtin.import_tasks: tasks/bench_logins.yml
          when: __others | length > 0

        - name: Run the loads
          when: inventory_hostname == __first
          ansible.builtin.command:
            chdir: "{{ __work.path }}"
            cmd: >-
              ./bench compare --headline {{ bench_loads | default('') }} --no-systems --out report
              --replication {{ bench_replication | default([groups.thalweg | length, 3] | min) }}
              {% if bench_kafka is defined %}--address kafka={{ bench_kafka }} --address kafka-durable={{ bench_kafka }}{% endif %}
              --address thalweg={{ __thalweg }} --address thalweg-cached={{ __thalweg }}
              {% for host in __others %}--generator 'ssh -F ssh_config {{ host }}' {% endfor %}
              {{ bench_flags | default('') }}
          async: 86400
          poll: 5
          changed_when: true

      # A run with failed loads has a report too.
      always:
        - name: Withdraw the first host's key
          ansible.builtin.lineinfile:
            path: ~/.ssh/authorized_keys
            search_string: "{{ __work.path }}/bench"
            state: absent
          when: inventory_hostname in __others

        - name: List the report's files
          ansible.builtin.find:
            paths: ["{{ __work.path }}/report", "{{ __work.path }}/report/plots"]
            excludes: [tool.*]
          register: __files
          when: inventory_hostname == __first

        - name: Fetch them
          ansible.builtin.fetch:
            src: "{{ item }}"
            dest: "{{ __report }}/{{ item | relpath(__work.path ~ '/report') }}"
            flat: true
          loop: "{{ __files.files | default([]) | map(attribute='path') }}"

        - name: Remove the directory
          ansible.builtin.file:
            path: "{{ __work.path }}"
            state: absent
          diff: false

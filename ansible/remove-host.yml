---
# Takes one host out of the cluster: ansible-playbook remove-host.yml --extra-vars leaving=broker-4

- name: Check which host is to leave
  hosts: localhost
  gather_facts: false
  tasks:
    - name: Check that it is one
      ansible.builtin.assert:
        that: leaving | default('') in groups['thalweg']
        fail_msg: "Specify the host to remove by its inventory name: --extra-vars leaving=HOST"
        quiet: true

- name: Give what the host has to others, and stop its broker
  hosts: "{{ leaving | default('nobody') }}"
  become: true
  serial: 1
  gather_facts: false
  tasks:
    - name: Leave the cluster
      ansible.builtin.include_role:
        name: thalweg
        tasks_from: leave

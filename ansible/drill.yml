---
# Fails a topic of its own over, and checks the objectives: ansible-playbook drill.yml --extra-vars link=east

- name: Drill a failover into this cluster
  hosts: thalweg[0]
  become: true
  gather_facts: false
  tasks:
    - name: Check that a link is named
      ansible.builtin.assert:
        that: link is defined
        fail_msg: "Specify the link: --extra-vars link=NAME"
        quiet: true

    # It deletes its topic and its link again.
    - name: Run the drill
      ansible.builtin.command:
        argv: [/usr/local/bin/thalweg, link, drill, "{{ link }}", --json]
      register: __thalweg_drill
      changed_when: false

    - name: Compare the figures with the objectives
      vars:
        figures: "{{ __thalweg_drill.stdout | from_json }}"
        summary: "recovery time {{ figures.recovery_time_ms }} ms, recovery point {{ figures.recovery_point_ms }} ms"
      ansible.builtin.assert:
        that:
          - figures.recovery_time_ms <= recovery_time_ms | default(30000) | int
          - figures.recovery_point_ms <= recovery_point_ms | default(5000) | int
        success_msg: "{{ summary }}"
        fail_msg: "An objective is missed: {{ summary }}"

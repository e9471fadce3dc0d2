---
# Makes hosts into brokers, and gives brokers what has changed in the inventory. Run again, it changes nothing.

- name: Set up hosts, and start brokers that do not run
  hosts: thalweg
  become: true
  # A mistake in one host's variables ends the run before any host is changed.
  any_errors_fatal: true
  gather_subset: [min]
  roles:
    - role: thalweg
  post_tasks:
    - name: Find the brokers that run with something else
      ansible.builtin.group_by:
        key: thalweg_to_change
      when: __thalweg_to_change | default(false)
      changed_when: false

    # Not while others, on hosts outside of this run, have yet to be given the secret.
    - name: Find the brokers that have a secret and take in those who do not know it
      ansible.builtin.group_by:
        key: thalweg_to_close
      when:
        - __thalweg_strangers_taken | default(false)
        - groups['thalweg'] | difference(ansible_play_hosts_all) | length == 0
      changed_when: false

- name: Change brokers that run, one by one
  hosts: "{{ groups['thalweg_to_change'] | default([]) }}"
  become: true
  order: sorted
  serial: 1
  gather_facts: false
  tasks:
    - name: Change this broker
      ansible.builtin.include_role:
        name: thalweg
        tasks_from: change

# Once all of them have the secret: after the first run with one, on a cluster that had none.
- name: Have brokers refuse who does not know their secret, one by one
  hosts: "{{ groups['thalweg_to_close'] | default([]) }}"
  become: true
  order: sorted
  serial: 1
  gather_facts: false
  tasks:
    - name: Note that all brokers have the secret
      ansible.builtin.set_fact:
        __thalweg_strangers_taken: false

    - name: Change this broker
      ansible.builtin.include_role:
        name: thalweg
        tasks_from: change

- name: Apply topics, users, rules, quotas and schemas
  ansible.builtin.import_playbook: apply.yml

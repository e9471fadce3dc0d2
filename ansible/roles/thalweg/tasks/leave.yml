---
# Asked on another host: this one may be dead, or its broker stopped by a run that was interrupted.

# As long as it takes. Its vote on the metadata, if it has one, goes to another one, too. Interrupted, the cluster goes on, and another
# run waits for the rest. Refused where too few brokers would be left.
- name: Have others take what it has
  ansible.builtin.command: /usr/local/bin/thalweg node decommission {{ thalweg_node_id }}
  delegate_to: "{{ __thalweg_other }}"
  register: __thalweg_left
  changed_when: __thalweg_left.rc == 0
  failed_when: __thalweg_left.rc != 0 and 'no node has the id' not in __thalweg_left.stderr

- name: Stop the broker for good
  ansible.builtin.systemd_service:
    name: thalweg.service
    state: stopped
    enabled: false
  ignore_unreachable: true

# A broker that still runs is not forgotten. That it is down, the others see after a moment.
- name: Have the others forget it
  ansible.builtin.command: /usr/local/bin/thalweg node forget {{ thalweg_node_id }}
  delegate_to: "{{ __thalweg_other }}"
  register: __thalweg_forgotten
  changed_when: __thalweg_forgotten.rc == 0
  until: __thalweg_forgotten is succeeded
  retries: 30
  delay: 1
  failed_when: __thalweg_forgotten.rc != 0 and 'not currently registered' not in __thalweg_forgotten.stderr

- name: Say what is left to do
  ansible.builtin.debug:
    msg: >-
      The broker on {{ inventory_hostname }} has left the cluster. Remove the host from the group thalweg. If it is
      in thalweg_founders, keep it in that list and in the inventory. Its data directories were not deleted.

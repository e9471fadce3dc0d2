---
# Brings the cluster to thalweg_apply, from one host. The brokers must serve with their final settings.

- name: Check thalweg_apply, unless this run has done so
  ansible.builtin.include_tasks: apply_check.yml
  vars:
    __thalweg_checker: /usr/local/bin/thalweg
  when: __thalweg_applies is undefined

- name: Say that the hosts of this run cannot apply it
  ansible.builtin.debug:
    msg: thalweg_apply is not applied. It has schemas, and no host within --limit has a registry.
  when: __thalweg_applier == ''

- name: Apply it
  when: inventory_hostname == __thalweg_applier
  block:
    - name: Run thalweg apply
      thalweg_apply:
        program: /usr/local/bin/thalweg
        data: "{{ thalweg_apply }}"
        secrets: "{{ thalweg_apply_secrets }}"
        prune: "{{ thalweg_apply_prune }}"
        accept: "{{ thalweg_apply_accept }}"
        registry: "{{ __thalweg_apply_registry }}"
      register: __thalweg_applied
      failed_when: false
      no_log: true

    - name: Show the difference, and the command's warnings
      ansible.builtin.debug:
        msg: "{{ __thalweg_applied.changes + __thalweg_applied.notes }}"
      when:
        - __thalweg_applied.changes is defined
        - __thalweg_applied.changes + __thalweg_applied.notes != []

    - name: Handle a failure
      when: __thalweg_applied.changes is undefined
      vars:
        __thalweg_broker_pending: >-
          {{ __thalweg_dry_and_new | default(false) or __thalweg_to_change | default(false) or __thalweg_state.rc | default(0) != 0 }}
      block:
        - name: Give up
          ansible.builtin.fail:
            msg: "{{ ['thalweg apply has failed:'] + __thalweg_applied.msg.splitlines() }}"
          when: not (ansible_check_mode and __thalweg_broker_pending)

        - name: Say how far a dry run goes
          ansible.builtin.debug:
            msg: "{{ ['thalweg_apply cannot be compared before this broker is started or changed:'] + __thalweg_applied.msg.splitlines() }}"
          changed_when: true

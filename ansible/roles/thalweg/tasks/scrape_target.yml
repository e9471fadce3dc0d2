---
- name: Check that other hosts can reach the admin listener
  ansible.builtin.assert:
    that: __thalweg_admin is not match('$|127[.]|localhost:|.::1]') or (__thalweg_admin | length > 0 and __thalweg_monitors_itself)
    fail_msg: >-
      Prometheus cannot reach thalweg.admin.listener '{{ __thalweg_admin }}'. Set thalweg_expose_metrics to true, and run site.yml first.
    quiet: true
  vars:
    __thalweg_monitors_itself: "{{ groups['monitoring'] | default([]) == [inventory_hostname] }}"

- name: Record the scrape target
  ansible.builtin.set_fact:
    __thalweg_scrape_target: "{{ __thalweg_admin | regex_replace('^(0[.]0[.]0[.]0|.::])?:', thalweg_rpc_address ~ ':') }}"

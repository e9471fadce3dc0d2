---
# Installs Prometheus and Grafana on the hosts of the group `monitoring`. Run it again after adding or removing a broker.

# This play reads only the inventory, so brokers may be down.
- name: Find the brokers' admin listeners
  hosts: thalweg
  any_errors_fatal: true
  gather_facts: false
  tasks:
    - name: Find this broker's admin listener
      ansible.builtin.import_role:
        name: thalweg
        tasks_from: scrape_target

- name: Set up the monitoring hosts
  hosts: monitoring
  become: true
  gather_facts: false
  # A later run would see no change, and leave a service with its old settings.
  force_handlers: true
  roles:
    - role: monitoring

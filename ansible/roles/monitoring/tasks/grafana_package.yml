---
- name: Add Grafana's repository
  when: monitoring_grafana_deb is undefined and not ansible_check_mode
  block:
    - name: Install the repository's prerequisites
      ansible.builtin.apt:
        name: [ca-certificates, python3-debian]

    - name: Add the repository and its key
      ansible.builtin.deb822_repository:
        name: grafana
        uris: https://apt.grafana.com
        suites: stable
        components: main
        signed_by: https://apt.grafana.com/gpg.key

    - name: Install Grafana from the repository
      ansible.builtin.apt:
        name: grafana
        update_cache: true

- name: Use the given package
  when: monitoring_grafana_deb is defined and not ansible_check_mode
  block:
    - name: Copy the package
      ansible.builtin.copy:
        src: "{{ monitoring_grafana_deb }}"
        dest: /var/cache/thalweg-grafana.deb
        mode: "0644"

    - name: Install Grafana from the package
      ansible.builtin.apt:
        deb: /var/cache/thalweg-grafana.deb

- name: Look for Grafana, which a dry run does not install
  ansible.builtin.stat:
    path: /etc/grafana
  register: __monitoring_grafana_dir

- name: Configure Grafana
  ansible.builtin.import_tasks: grafana.yml
  when: __monitoring_grafana_dir.stat.exists or not ansible_check_mode

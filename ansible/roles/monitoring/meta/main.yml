---
galaxy_info:
  author: The Thalweg authors
  description: Installs Prometheus and Grafana for a Thalweg cluster
  license: Apache-2.0
  min_ansible_version: "2.22"
  platforms:
    - name: Debian
      versions: [bookworm]
dependencies: []

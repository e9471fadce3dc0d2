---
galaxy_info:
  author: The Thalweg authors
  description: Installs and runs Thalweg, a broker for Kafka's protocol
  license: Apache-2.0
  min_ansible_version: "2.22"
  platforms:
    - name: Debian
      versions: [bookworm]
    - name: Ubuntu
      versions: [jammy]
    - name: EL
      versions: ["9"]
dependencies: []

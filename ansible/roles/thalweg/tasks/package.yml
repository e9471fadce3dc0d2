---
# The module apt compares only versions, so it would skip another build of the same version.

- name: Look whether this package is installed
  ansible.builtin.shell: >-
    cd {{ __thalweg_release_dir }} &&
    [ "$(dpkg-query --show thalweg)" = "$(dpkg-deb --show thalweg.deb)" ] &&
    for name in thalwegd thalweg thalweg-bench; do cmp --silent $name /usr/bin/$name || exit; done
  register: __thalweg_package
  changed_when: false
  check_mode: false
  failed_when: false

- name: Install it, without starting the broker  # noqa: command-instead-of-module
  ansible.builtin.command: >-
    apt-get install --yes --reinstall --allow-downgrades --option DPkg::Lock::Timeout=300
    --option Dpkg::Options::=--force-confold {{ __thalweg_release_dir }}/thalweg.deb
  environment:
    DEBIAN_FRONTEND: noninteractive
    NEEDRESTART_SUSPEND: "1"
    THALWEG_NO_START: "1"
  changed_when: true
  when: __thalweg_package.rc != 0

---
# What follows from the variables. Nothing here is for inventories.

__thalweg_release_is_url: "{{ thalweg_release is match('https?://') }}"
# Each release has a directory of its own: what runs stays as it is until its turn comes.
__thalweg_release_dir: /opt/thalweg/{{ __thalweg_release_sha256[:16] }}
# A package is unpacked there too, to check the settings and the host. It is installed in the broker's turn.
__thalweg_is_package: "{{ thalweg_release is search('[.](deb|rpm)([?].*)?$') }}"
__thalweg_release_kind: "{{ thalweg_release | regex_replace('^.*?[.](deb|rpm)([?].*)?$', '\\1') if __thalweg_is_package else 'archive' }}"
__thalweg_programs: "{{ '/usr/bin' if __thalweg_is_package else __thalweg_release_dir }}"
# The output of `thalweg --version`.
__thalweg_before_0_4: thalweg 0[.][123][.]

# The commands run in the release's directory.
__thalweg_formats:
  archive:
    tools: [tar, gzip]
  deb:
    tools: [tar, cmp]
    managers: [apt]
    unpack: dpkg-deb --fsys-tarfile thalweg.deb | tar --extract --strip-components=3 ./usr/bin
    installed_version: dpkg-query --show thalweg
    offered_version: dpkg-deb --show thalweg.deb
  rpm:
    tools: [cpio, cmp]
    managers: [dnf, dnf5]
    unpack: >-
      rpm2cpio thalweg.rpm | cpio --extract --make-directories --unconditional './usr/bin/*' &&
      mv usr/bin/* . &&
      rmdir --parents usr/bin
    installed_version: rpm --query thalweg
    offered_version: rpm --query --package thalweg.rpm
__thalweg_format: "{{ __thalweg_formats[__thalweg_release_kind] }}"

__thalweg_is_rhel: "{{ ansible_facts['os_family'] | default('') == 'RedHat' }}"
__thalweg_encryption_tools:
  none: []
  fscrypt: [fscrypt, tune2fs]
  luks: [cryptsetup, mkfs.ext4, wipefs]
__thalweg_tools: "{{ __thalweg_format.tools + __thalweg_encryption_tools[thalweg_encryption] }}"
__thalweg_package_of_tool:
  cmp: diffutils
  cpio: cpio
  cryptsetup: "{{ 'cryptsetup-bin' if ansible_facts['pkg_mgr'] == 'apt' else 'cryptsetup' }}"
  fscrypt: fscrypt
  gzip: gzip
  mkfs.ext4: e2fsprogs
  tar: tar
  tune2fs: e2fsprogs
  wipefs: util-linux

__thalweg_founders: >-
  {%- set servers = [] -%}
  {%- for host in thalweg_founders -%}
  {%- set of = hostvars[host] -%}
  {%- set address = of.thalweg_rpc_address | default(of.thalweg_address) | default(of.ansible_host) | default(host) -%}
  {{- servers.append(address ~ ':' ~ thalweg_rpc_port) or '' -}}
  {%- endfor -%}
  {{- servers | join(',') -}}

__thalweg_own_properties:
  node.id: "{{ thalweg_node_id }}"
  listeners: PLAINTEXT://{{ thalweg_address }}:9092
  thalweg.rpc.listener: "{{ thalweg_rpc_address }}:{{ thalweg_rpc_port }}"
  controller.quorum.bootstrap.servers: "{{ __thalweg_founders }}"
  log.dirs: "{{ thalweg_data_dirs }}"
  thalweg.cpu.pin: "{{ thalweg_cpu_pin }}"
__thalweg_rack_property: "{{ {'broker.rack': thalweg_rack} if thalweg_rack is defined else {} }}"
__thalweg_admin_property: "{{ {'thalweg.admin.listener': thalweg_rpc_address ~ ':9644'} if thalweg_expose_metrics | bool else {} }}"
# The registry binds to the address of its security listener, so it never opens a private listener's rights to another network.
# `thalwegd --check` refuses a name that no listener has.
__thalweg_listeners: "{{ thalweg_properties['listeners'] | default(__thalweg_own_properties['listeners']) | split(',') | map('trim') | list }}"
__thalweg_registry_security: "{{ thalweg_properties['thalweg.registry.security.listener'] | default(thalweg_registry_security_listener) }}"
__thalweg_registry_host: >-
  {{ __thalweg_listeners | select('match', (__thalweg_registry_security | regex_escape) ~ '://', ignorecase=true)
     | first | default(__thalweg_listeners[0]) | regex_replace('^.*//|:[0-9]+$', '') | default('0.0.0.0', true) }}
__thalweg_registry_properties: >-
  {{ {'thalweg.registry.listener': __thalweg_registry_host ~ ':' ~ thalweg_registry_port,
      'thalweg.registry.security.listener': __thalweg_registry_security} if thalweg_registry | bool else {} }}
# The HTTP proxy binds like the registry.
__thalweg_proxy_security: "{{ thalweg_properties['thalweg.proxy.security.listener'] | default(thalweg_proxy_security_listener) }}"
__thalweg_proxy_host: >-
  {{ __thalweg_listeners | select('match', (__thalweg_proxy_security | regex_escape) ~ '://', ignorecase=true)
     | first | default(__thalweg_listeners[0]) | regex_replace('^.*//|:[0-9]+$', '') | default('0.0.0.0', true) }}
__thalweg_proxy_properties: >-
  {{ {'thalweg.proxy.listener': __thalweg_proxy_host ~ ':' ~ thalweg_proxy_port,
      'thalweg.proxy.security.listener': __thalweg_proxy_security} if thalweg_proxy | bool else {} }}
# So does the catalog of tables.
__thalweg_tables_url: "{{ thalweg_properties['thalweg.tables.url'] | default(thalweg_tables_url) }}"
__thalweg_tables_security: "{{ thalweg_properties['thalweg.tables.security.listener'] | default(thalweg_tables_security_listener) }}"
__thalweg_tables_host: >-
  {{ __thalweg_listeners | select('match', (__thalweg_tables_security | regex_escape) ~ '://', ignorecase=true)
     | first | default(__thalweg_listeners[0]) | regex_replace('^.*//|:[0-9]+$', '') | default('0.0.0.0', true) }}
__thalweg_tables_properties: >-
  {{ {'thalweg.tables.url': thalweg_tables_url, 'thalweg.tables.listener': __thalweg_tables_host ~ ':' ~ thalweg_tables_port,
      'thalweg.tables.security.listener': __thalweg_tables_security} if thalweg_tables_url else {} }}
# Without TLS the console binds to 127.0.0.1, for a tunnel or a proxy. With it, it binds like the registry.
__thalweg_console_security: "{{ thalweg_properties['thalweg.console.security.listener'] | default(thalweg_console_security_listener) }}"
__thalweg_console_shared: >-
  {{ __thalweg_listeners | select('match', (__thalweg_console_security | regex_escape) ~ '://', ignorecase=true)
     | first | default(__thalweg_listeners[0]) }}
__thalweg_console_has_tls: >-
  {{ __thalweg_console_shared is match('(SASL_)?SSL://', ignorecase=true)
     or thalweg_properties['listener.security.protocol.map'] | default('')
        is search('(^|,) *' ~ __thalweg_console_shared | split(':') | first | regex_escape ~ ':(SASL_)?SSL', ignorecase=true) }}
__thalweg_console_host: >-
  {{ __thalweg_console_shared | regex_replace('^.*//|:[0-9]+$', '') | default('0.0.0.0', true) if __thalweg_console_has_tls else '127.0.0.1' }}
__thalweg_console_properties: >-
  {{ {'thalweg.console.listener': __thalweg_console_host ~ ':' ~ thalweg_console_port,
      'thalweg.console.security.listener': __thalweg_console_security} if thalweg_console | bool else {} }}
__thalweg_remote_url: "{{ thalweg_properties['thalweg.remote.url'] | default(thalweg_remote_url) }}"
__thalweg_remote_properties: >-
  {{ {'thalweg.remote.url': thalweg_remote_url, 'remote.log.storage.system.enable': true} if thalweg_remote_url else {} }}
# The role does not make them: an absent mount must not become a store on the host's own drive.
__thalweg_remote_dirs: >-
  {{ [__thalweg_remote_url, __thalweg_tables_url] | select('match', 'file://|/') | map('regex_replace', '^(file://)?/', '-/') | list }}
__thalweg_written_dirs: "{{ thalweg_data_dirs + [thalweg_properties['thalweg.wal.dir'] | default('')] | select | list }}"
__thalweg_encryption_property: "{{ {} if thalweg_encryption == 'none' else {'thalweg.encryption.required': true} }}"
# A host that loses io_uring must not become slower unnoticed. RHEL ships it switched off, and the role leaves that choice to the operator.
__thalweg_backend: "{{ 'auto' if __thalweg_is_rhel else 'io_uring' }}"
__thalweg_backend_property: "{{ {'thalweg.io.backend': __thalweg_backend} }}"
# Where the inventory says nothing of how brokers know each other, they do so by a secret that the role makes (tasks/secret.yml).
__thalweg_makes_secret: >-
  {{ 'thalweg.rpc.secret.file' not in thalweg_properties
     and thalweg_properties['security.inter.broker.protocol'] | default('PLAINTEXT') == 'PLAINTEXT' }}
__thalweg_secret_file: /etc/thalweg/nodes.secret
__thalweg_secret_property: >-
  {{ {'thalweg.rpc.secret.file': __thalweg_secret_file} if __thalweg_makes_secret else {} }}
__thalweg_open_property: >-
  {{ {'thalweg.rpc.secret.required': false} if __thalweg_secret_property and __thalweg_strangers_taken | default(false) else {} }}
__thalweg_all_properties: >-
  {{ __thalweg_own_properties
     | combine(__thalweg_rack_property, __thalweg_admin_property, __thalweg_registry_properties, __thalweg_console_properties)
     | combine(__thalweg_proxy_properties, __thalweg_remote_properties, __thalweg_encryption_property, __thalweg_backend_property)
     | combine(__thalweg_tables_properties, __thalweg_secret_property, __thalweg_open_property, thalweg_properties) }}

# Where the command line on this host reaches its broker, and where the broker says that it is ready.
__thalweg_bootstrap: >-
  {{ (__thalweg_all_properties['advertised.listeners'] | default(__thalweg_all_properties['listeners']))
     | split(',') | first | regex_replace('^.*//', '') }}
__thalweg_admin: "{{ __thalweg_all_properties['thalweg.admin.listener'] | default('127.0.0.1:9644') }}"

# Files that a broker reads when it starts, as they are to be. It notes their checksums at each start (templates/thalweg.service.j2).
__thalweg_server_text: "{{ lookup('ansible.builtin.template', 'properties.j2', template_vars={'pairs': __thalweg_all_properties}) }}"
__thalweg_secret_text: "{{ lookup('ansible.builtin.template', 'properties.j2', template_vars={'pairs': thalweg_secret_properties}) }}"
__thalweg_client_text: "{{ lookup('ansible.builtin.template', 'properties.j2', template_vars={'pairs': thalweg_client_properties}) }}"
__thalweg_unit_text: "{{ lookup('ansible.builtin.template', 'thalweg.service.j2') }}"
__thalweg_wanted: "{{ [__thalweg_server_text, __thalweg_secret_text, __thalweg_unit_text] | map('hash', 'sha256') | list }}"

# The brokers' hosts.
__thalweg_hosts: "{{ groups['thalweg'] | default(ansible_play_hosts_all) }}"
# A host that can be asked in place of this one.
__thalweg_other: "{{ groups['thalweg'] | difference([inventory_hostname]) | first }}"

# The host that applies thalweg_apply, or '' (tasks/apply_check.yml).
__thalweg_run_hosts: "{{ ansible_play_hosts | map('extract', hostvars) }}"
__thalweg_applier: "{{ __thalweg_run_hosts | selectattr('__thalweg_applies.possible') | map(attribute='inventory_hostname') | first | default('') }}"
# The variables of all brokers, including those that --limit leaves out.
__thalweg_inventory_hosts: "{{ __thalweg_hosts | map('extract', hostvars) }}"

# The names in thalweg_apply. Parts of a wrong shape are skipped, because the command line explains those.
__thalweg_apply_keys: >-
  {{ thalweg_apply | dict2items | selectattr('key', 'in', ['topics', 'groups', 'users', 'roles', 'schemas'])
     | map(attribute='value') | select('mapping') | map('list') }}
__thalweg_apply_roles: "{{ thalweg_apply.roles.values() | select('mapping') if thalweg_apply.get('roles') is mapping else [] }}"
__thalweg_apply_entries:
  - "{{ thalweg_apply.keep | default({}) }}"
  - "{{ thalweg_apply.rules | default([]) }}"
  - "{{ thalweg_apply.quotas | default([]) }}"
  - "{{ __thalweg_apply_roles }}"
  - "{{ __thalweg_apply_roles | map(attribute='rules', default=[]) }}"
__thalweg_name_fields: [topics, users, schemas, groups, transactional_ids, tokens, token_owners, principal, members, user, client_id]
__thalweg_apply_mentions: >-
  {{ __thalweg_apply_entries | flatten | select('mapping') | map('dict2items') | flatten
     | selectattr('key', 'in', __thalweg_name_fields) | map(attribute='value') | reject('none') }}
__thalweg_unquoted_names: "{{ [__thalweg_apply_keys, __thalweg_apply_mentions] | flatten(skip_nulls=false) | reject('string') | reject('mapping') }}"

# This host's registry, for the command line. A certificate has the advertised name of the listener that the registry shares.
__thalweg_registry_listener: "{{ __thalweg_all_properties['thalweg.registry.listener'] | default('') }}"
__thalweg_registry_shared: "{{ __thalweg_registry_security or __thalweg_listeners[0] | split(':') | first }}"
__thalweg_registry_has_tls: >-
  {{ __thalweg_registry_shared | upper in ['SSL', 'SASL_SSL']
     or thalweg_properties['listener.security.protocol.map'] | default('')
        is search('(^|,) *' ~ __thalweg_registry_shared | regex_escape ~ ':(SASL_)?SSL', ignorecase=true) }}
__thalweg_registry_name: >-
  {{ thalweg_properties['advertised.listeners'] | default('') | split(',') | map('trim')
     | select('match', __thalweg_registry_shared | regex_escape ~ '://', ignorecase=true)
     | first | default(thalweg_address if __thalweg_registry_host in ['0.0.0.0', '[::]'] else __thalweg_registry_host)
     | regex_replace('^.*//|:[0-9]+$', '') }}
__thalweg_registry_url: >-
  {{ 'https://' ~ __thalweg_registry_name ~ ':' ~ __thalweg_registry_listener | split(':') | last if __thalweg_registry_has_tls
     else 'http://' ~ __thalweg_registry_listener | regex_replace('^(0[.]0[.]0[.]0|.::])?:', '127.0.0.1:') }}
__thalweg_registry_is_named: "{{ 'schema.registry.url' in thalweg_client_properties }}"
__thalweg_knows_registry: "{{ __thalweg_registry_is_named or __thalweg_registry_listener != '' }}"
__thalweg_apply_registry: "{{ __thalweg_registry_url if __thalweg_registry_listener and not __thalweg_registry_is_named else '' }}"

# Like `systemctl status`, but exits with 3 until the broker serves: see ../templates/thalweg.service.j2.
__thalweg_status:
  - sh
  - -c
  - systemctl status thalweg.service --lines=0 && if [ -e /run/thalweg/starting ]; then exit 3; fi

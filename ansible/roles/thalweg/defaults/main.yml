---
thalweg_address: "{{ ansible_host | default(inventory_hostname) }}"
thalweg_rpc_address: "{{ thalweg_address }}"
thalweg_rpc_port: 9094
thalweg_expose_metrics: false
thalweg_registry: false
thalweg_registry_port: 8081
thalweg_registry_security_listener: ""
thalweg_proxy: false
thalweg_proxy_port: 8082
thalweg_proxy_security_listener: ""
thalweg_tables_url: ""
thalweg_tables_port: 8181
thalweg_tables_security_listener: ""
thalweg_console: false
thalweg_console_port: 8080
thalweg_console_security_listener: ""
thalweg_remote_url: ""
thalweg_data_dirs: [/var/lib/thalweg]
thalweg_encryption: none
thalweg_encryption_key_file: ""
thalweg_encryption_key_command: ""
thalweg_encryption_devices: {}
# The broker's own default is false, for hosts that do other work, too.
thalweg_cpu_pin: true
thalweg_properties: {}
thalweg_secret_properties: {}
thalweg_files: {}
thalweg_client_properties: {}
thalweg_apply: {}
thalweg_apply_secrets: {}
thalweg_apply_prune: false
thalweg_apply_accept: []
thalweg_tune: []
thalweg_probe: default
thalweg_ready_timeout: 600
thalweg_whole_timeout: 1800

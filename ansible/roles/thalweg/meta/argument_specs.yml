---
# Whoever adds a variable adds it here, in ../defaults/main.yml if it has a default, and to the table in ../../../README.md.
argument_specs:
  main:
    short_description: A host with a broker that runs as the inventory says
    options:
      thalweg_node_id:
        type: int
        required: true
        description: Number of this broker, for as long as it has its data
      thalweg_founders:
        type: list
        elements: str
        required: true
        description: Inventory names of the hosts that first form the cluster
      thalweg_release:
        type: str
        required: true
        description: The .deb, the .rpm, or a .tar.gz with the three programs. A file where Ansible runs, or a URL
      thalweg_release_checksum:
        type: str
        description: "SHA-256 of the archive, as sha256:DIGITS; needed for an URL"
      thalweg_address:
        type: str
        description: Address of this host for clients
      thalweg_rpc_address:
        type: str
        description: Address of this host for the other brokers
      thalweg_rpc_port:
        type: int
        description: Port for the other brokers, the same on all hosts
      thalweg_expose_metrics:
        type: bool
        description: Whether the admin listener binds to thalweg_rpc_address instead of 127.0.0.1
      thalweg_registry:
        type: bool
        description: Whether this broker serves the schema registry
      thalweg_registry_port:
        type: int
        description: Port of the schema registry
      thalweg_registry_security_listener:
        type: str
        description: Name of the listener whose address, TLS and users the schema registry shares
      thalweg_proxy:
        type: bool
        description: Whether this broker serves the HTTP proxy
      thalweg_proxy_port:
        type: int
        description: Port of the HTTP proxy
      thalweg_proxy_security_listener:
        type: str
        description: Name of the listener whose address, TLS and users the HTTP proxy shares
      thalweg_tables_url:
        type: str
        description: The place of Iceberg tables, as a URL with s3://, gs:// or file://
      thalweg_tables_port:
        type: int
        description: Port of the catalog of tables
      thalweg_tables_security_listener:
        type: str
        description: Name of the listener whose address, TLS and users the catalog shares
      thalweg_console:
        type: bool
        description: Whether this broker serves the console
      thalweg_console_port:
        type: int
        description: Port of the console
      thalweg_console_security_listener:
        type: str
        description: Name of the listener whose TLS and users the console shares
      thalweg_remote_url:
        type: str
        description: The remote store, as a URL with s3://, gs://, az:// or file://
      thalweg_encryption:
        type: str
        choices: [none, fscrypt, luks]
        description: The encryption of the data directories
      thalweg_encryption_key_file:
        type: str
        description: A file on the host whose first line is the key
      thalweg_encryption_key_command:
        type: str
        no_log: true
        description: A shell command that prints the key, run as root on the host
      thalweg_encryption_devices:
        type: dict
        description: For luks, the block device of each directory
      thalweg_rack:
        type: str
        description: Rack of this host
      thalweg_data_dirs:
        type: list
        elements: path
        description: A directory on each drive
      thalweg_cpu_pin:
        type: bool
        description: Whether this host gives its CPUs to the broker alone
      thalweg_properties:
        type: dict
        description: Further keys of server.properties
      thalweg_secret_properties:
        type: dict
        no_log: true
        description: The same for keys that nobody is to see
      thalweg_files:
        type: dict
        no_log: true
        description: Names and contents of files that those keys speak of, such as certificates
      thalweg_client_properties:
        type: dict
        no_log: true
        description: What the command line on this host needs to reach a broker with TLS or SASL
      thalweg_apply:
        type: dict
        description: Topics, groups, users, rules, roles, quotas and schemas, in the format of `thalweg apply`
      thalweg_apply_secrets:
        type: dict
        no_log: true
        description: The passwords that thalweg_apply names with `env`
      thalweg_apply_prune:
        type: bool
        description: Whether to delete the items that the sections of thalweg_apply do not list
      thalweg_apply_accept:
        type: list
        elements: str
        description: The kinds of loss that `thalweg apply` may cause, such as expired-records
      thalweg_tune:
        type: list
        elements: str
        choices: [cpu-governor, huge-pages, swap, interrupts, io-scheduler]
        description: The checks of `thalweg host tune` to apply at each boot.
      thalweg_probe:
        type: str
        choices: [quick, default, full, none]
        description: How thoroughly drives are measured before the first start
      thalweg_ready_timeout:
        type: int
        description: Seconds in which a broker that was started must serve
      thalweg_whole_timeout:
        type: int
        description: Seconds in which the cluster must be whole before and after a broker is restarted

"""Runs `thalweg apply`, with the data on its standard input and the passwords in its environment.

The module `command` cannot do that: Ansible puts a task's `environment` on the command lines of ssh and sudo, which logs it.
"""

from __future__ import annotations

import json
import os
import re
from collections.abc import Iterator
from typing import Any

from ansible.module_utils.basic import AnsibleModule

ARGUMENTS = {
    "program": {"type": "path", "required": True},
    "data": {"type": "dict", "required": True},
    "secrets": {"type": "dict", "default": {}, "no_log": True},
    "prune": {"type": "bool", "default": False},
    "accept": {"type": "list", "elements": "str", "default": []},
    "registry": {"type": "str", "default": ""},
    "validate_only": {"type": "bool", "default": False},
}
EXIT_DRIFT = 3
# Relative paths in the data name the files of thalweg_files.
FILES_DIR = "/etc/thalweg"


def require_program(module: AnsibleModule) -> None:
    if not os.path.exists(module.params["program"]):
        module.fail_json(msg="Thalweg is not installed on this host.", unsupported=True)


def key_of_each_line(value: object, key: str) -> Iterator[str]:
    """Follows the layout of indented JSON: a line for each value, and one that closes each filled collection."""
    yield key
    if isinstance(value, dict) and value:
        for name, child in value.items():
            yield from key_of_each_line(child, f"{key}.{name}")
        yield key
    elif isinstance(value, list) and value:
        for index, child in enumerate(value):
            yield from key_of_each_line(child, f"{key}[{index}]")
        yield key


def name_keys(message: str, data: object) -> str:
    """Replaces line numbers, which belong to a text that the operator never sees."""
    keys = dict(enumerate(key_of_each_line(data, "thalweg_apply"), start=1))
    return re.sub(r"stdin:(\d+)", lambda place: keys.get(int(place[1]), place[0]), message)


def run_apply(module: AnsibleModule, options: list[str], environment: dict[str, str]) -> tuple[str, list[str]]:
    """Returns the command's output and its warnings, or fails the task with its message."""
    code, output, errors = module.run_command(
        [module.params["program"], "apply", *options, "-"],
        data=json.dumps(module.params["data"], indent=2, ensure_ascii=False),
        environ_update=environment,
        cwd=FILES_DIR,
    )
    errors = name_keys(errors, module.params["data"])
    if code not in (0, EXIT_DRIFT):
        module.fail_json(msg=errors or output or f"The exit code is {code}.")
    return output, errors.splitlines()


def passwords(module: AnsibleModule) -> dict[str, str]:
    """Returns the secrets that the users of valid data name, or fails the task."""
    environment = {}
    users = module.params["data"].get("users") or {}
    for name, user in users.items():
        source = (user or {}).get("password") or {}
        variable = source.get("env")
        if variable is None:
            continue

        # YAML reads an unquoted 0123 as 83, so a number is not converted.
        password = module.params["secrets"].get(variable)
        if not isinstance(password, str) or not password:
            module.fail_json(msg=f"The user {name} needs {variable} in thalweg_apply_secrets, as a string that is not empty.")
        environment[variable] = password
    return environment


def describe(change: dict[str, Any]) -> str:
    subject = f"{change['action']} {change['kind']} {change['name']}"
    return f"{subject}: {change['detail']}" if change["detail"] else subject


def main() -> None:
    module = AnsibleModule(argument_spec=ARGUMENTS, supports_check_mode=True)
    require_program(module)
    run_apply(module, ["--check"], {})
    environment = passwords(module)
    if module.params["validate_only"]:
        module.exit_json(changed=False, changes=[])

    options = ["--json"]
    if module.check_mode:
        options.append("--dry-run")
    if module.params["prune"]:
        options.append("--prune")
    for kind in module.params["accept"]:
        options += ["--accept", kind]
    if module.params["registry"]:
        options += ["--registry", module.params["registry"]]

    output, warnings = run_apply(module, options, environment)
    changes = [describe(change) for change in json.loads(output)["changes"]]
    module.exit_json(changed=bool(changes), changes=changes, notes=warnings)


if __name__ == "__main__":
    main()

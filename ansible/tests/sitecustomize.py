"""Makes the test's many short Python processes cheaper, on the hosts and in ansible-playbook.

Ansible's modules come as source for every task, and half of a task's time is their compilation: the result is kept.
The cycle collector is off: it takes a seventh of the time, and these processes end within seconds or minutes.
"""

import gc
import marshal
import os
import tempfile
import zipimport
from hashlib import sha256
from types import CodeType

KEPT = os.environ.get("COMPILED_MODULES", "/var/tmp/compiled-modules")
compile_source = zipimport._compile_source


# The hosts run this on Python 3.9 and later. Only from 3.15 on does the importer pass the module's name.
def compile_once(path: str, source: bytes, *module: str) -> CodeType:
    name = os.path.join(f"{KEPT}-{os.getuid()}", sha256(source).hexdigest())
    try:
        with open(name, "rb") as file:
            return marshal.loads(file.read())
    except OSError:
        code = compile_source(path, source, *module)
    os.makedirs(os.path.dirname(name), mode=0o700, exist_ok=True)
    with tempfile.NamedTemporaryFile(dir=os.path.dirname(name), delete=False) as file:
        file.write(marshal.dumps(code))
    os.rename(file.name, name)
    return code


zipimport._compile_source = compile_once
gc.disable()

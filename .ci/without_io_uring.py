"""Runs a command under a seccomp filter that denies io_uring, as Docker's default profile does.

python3 .ci/without_io_uring.py COMMAND…
"""

import ctypes
import errno
import os
import struct
import sys

# The same numbers on x86-64 and arm64. io_uring_enter lies between them.
IO_URING_SETUP = 425
IO_URING_REGISTER = 427

LOAD_WORD, JUMP_IF_AT_LEAST, JUMP_IF_ABOVE, RETURN = 0x20, 0x35, 0x25, 0x06
SECCOMP_RET_ERRNO, SECCOMP_RET_ALLOW = 0x0005_0000, 0x7FFF_0000
PR_SET_SECCOMP, PR_SET_NO_NEW_PRIVS, SECCOMP_MODE_FILTER = 22, 38, 2

# Each has its code, the steps to skip if true and if false, and its operand.
STEPS = [
    (LOAD_WORD, 0, 0, 0),
    (JUMP_IF_AT_LEAST, 0, 2, IO_URING_SETUP),
    (JUMP_IF_ABOVE, 1, 0, IO_URING_REGISTER),
    (RETURN, 0, 0, SECCOMP_RET_ERRNO | errno.EPERM),
    (RETURN, 0, 0, SECCOMP_RET_ALLOW),
]

libc = ctypes.CDLL(None, use_errno=True)


def prctl(option, first, second=0):
    if libc.prctl(option, *map(ctypes.c_ulong, (first, second, 0, 0))) != 0:
        sys.exit(f"cannot install a seccomp filter: {os.strerror(ctypes.get_errno())}")


if len(sys.argv) < 2:
    sys.exit(__doc__)

steps = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *step) for step in STEPS))
program = ctypes.create_string_buffer(struct.pack("HP", len(STEPS), ctypes.addressof(steps)))
prctl(PR_SET_NO_NEW_PRIVS, 1)
prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, ctypes.addressof(program))

libc.syscall(IO_URING_SETUP, 0, None)
if ctypes.get_errno() != errno.EPERM:
    sys.exit("the filter does not deny io_uring")
os.execvp(sys.argv[1], sys.argv[1:])

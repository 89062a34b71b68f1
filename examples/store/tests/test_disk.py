"""Tests the disk model itself."""

import contextlib
import random
import subprocess
import sys
import unittest

from disk import Disk

# The short writes begin and end during the long ones.
TWO_WRITERS = """
import itertools, os, sys, threading
def write(name, size):
    file = os.open(f"{sys.argv[1]}/{name}", os.O_CREAT | os.O_WRONLY)
    for count in itertools.count():
        os.pwrite(file, bytes([1 + count % 255]) * size, 0)
        if name == "long" and count == 3:
            print(flush=True)
threading.Thread(target=write, args=("short", 1)).start()
write("long", 1 << 20)
"""


class Model(unittest.TestCase):
    def test_a_kill_never_separates_a_write_from_its_record_when_two_threads_write(self) -> None:
        for _ in range(20):
            with contextlib.closing(Disk()) as disk:
                command = [sys.executable, "-c", TWO_WRITERS, str(disk.root)]
                with subprocess.Popen(command, env=disk.environment(), stdout=subprocess.PIPE) as process:
                    assert process.stdout
                    self.assertEqual(process.stdout.readline(), b"\n")
                    with disk.between_calls():
                        process.kill()
                        process.wait()
                disk.lose_power(random.Random(0))  # fails if the files differ from the record

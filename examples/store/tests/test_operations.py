"""Symbolic links, backups and transient read errors, in both brokers."""

import contextlib
import itertools
import shutil
import subprocess
import sys

from brokers import KINDS, StoreBroker, StoreTest
from client import TIMEOUT
from disk import Call, Disk, Target
from test_salvage import TOOL, query

QUEUE = "/queue/a"


class Links(StoreTest):
    def test_a_link_does_not_let_a_second_broker_or_salvage_in(self) -> None:
        for kind, name, is_reversed in itertools.product(KINDS, ("queues.db", "other.db"), (False, True)):
            with self.subTest(kind, name=name, is_reversed=is_reversed):
                first, second = self.new_store_broker(kind), self.new_store_broker(kind)
                if name != "queues.db":
                    first.database.symlink_to(name)
                second.database.symlink_to(first.database)  # neither target exists yet
                if is_reversed:
                    first, second = second, first
                first.start()
                self.assertFalse(second.try_start())
                self.assertIn("another broker is using", second.stderr)
                command = [sys.executable, str(TOOL), str(second.database), str(second.data / "new")]
                self.assertIn(b"a broker is using", subprocess.run(command, capture_output=True, timeout=TIMEOUT).stderr)
                first.connect().publish(QUEUE, range(5))
                first.stop()
                self.assertNotIn("failed", first.stderr)
                second.start()
                self.assert_numbers(second.connect().subscribe(QUEUE).consume(5), range(5))


class Backups(StoreTest):
    """The commands are those of examples/store/README.md."""

    def assert_restored(self, broker: StoreBroker) -> None:
        broker.start()
        client = broker.connect().publish(QUEUE, [99, 1000], with_id=True)  # the first is a duplicate
        self.assert_numbers(client.subscribe(QUEUE).consume(101), [*range(100), 1000])

    def test_the_backup_of_a_running_broker_is_restored_after_a_crash(self) -> None:
        for kind in KINDS:
            old, new = self.new_store_broker(kind), self.new_store_broker(kind)
            old.start()
            old.connect().publish(QUEUE, range(100), 1000, with_id=True)
            command = ["sqlite3", "-readonly", str(old.database), "VACUUM INTO 'backup.db'"]
            subprocess.run(command, cwd=old.data.parent, check=True, timeout=TIMEOUT)
            old.connect().publish(QUEUE, range(100, 700), 1000)
            old.kill()
            shutil.copy(old.data.parent / "backup.db", new.database)
            self.assert_restored(new)

    def test_a_copy_of_a_crashed_brokers_directory_has_all_messages(self) -> None:
        for kind in KINDS:
            old, new = self.new_store_broker(kind), self.new_store_broker(kind)
            old.start()
            old.connect().publish(QUEUE, range(100), 1000, with_id=True)
            old.kill()
            shutil.copytree(old.data, new.data, dirs_exist_ok=True)
            self.assert_restored(new)


class ReadErrors(StoreTest):
    def fail_one_read(self, crashed: StoreBroker, skip: int) -> str | None:
        """Starts, drains and stops a copy of the store. Returns the log, or None if that takes no more reads."""
        with contextlib.closing(Disk()) as disk, contextlib.closing(StoreBroker(crashed.kind)) as broker:
            broker.data, broker.environment = shutil.copytree(crashed.data, disk.root / "data"), disk.environment()
            disk.inject(Call.READ, Target.ANY, skip=skip)
            if not broker.try_start():
                self.assertRegex(broker.stderr, "I/O error|Input/output error")
                broker.start()
            client = broker.connect().publish(QUEUE, [41]).subscribe(QUEUE)
            self.assert_numbers(client.consume(42), range(42))
            client.disconnect()
            broker.stop()
            self.assertEqual(query(broker.database, "SELECT count(*) FROM messages"), [(0,)])
            return broker.stderr if disk.control.injected else None

    def test_no_single_read_error_stops_a_running_broker_or_is_called_corruption(self) -> None:
        for kind in KINDS:
            crashed, logs = self.new_store_broker(kind), list[str]()
            for numbers, size, end in (range(40), 1000, crashed.stop), (range(40, 41), 70_000, crashed.kill):
                crashed.start()
                crashed.connect().publish(QUEUE, numbers, size)
                end()
            while (log := self.fail_one_read(crashed, len(logs))) is not None:
                self.assertNotRegex(log, "salvage|corrupt|malformed", f"read {len(logs)} of {kind}")
                logs.append(log)
            for operation in "read", "write":
                self.assertRegex("".join(logs), f"{operation} (has )?failed.*Input/output error")

"""The files that released brokers have written keep opening, with all of their contents.

released/VERSION.tar.xz has four data directories: those of both brokers, after a clean shutdown and after a kill. To add
a release, build its brokers, name them in the variables of KINDS, and run this file with the archive's path.
"""

import contextlib
import itertools
import sqlite3
import sys
import tarfile
import time
from pathlib import Path

from brokers import KINDS, StoreBroker, StoreTest
from client import number_of

ARCHIVES = sorted(Path(__file__).parent.glob("released/*.tar.xz"))
ENDINGS = "stop", "kill"
# The size of each queue's messages. Those of the second queue span several pages.
SIZES = {"/queue/orders": 100, "/queue/files": 40_000}
PUBLISHED, ACKNOWLEDGED = 30, 10


def anonymous(member: tarfile.TarInfo) -> tarfile.TarInfo:
    member.uid, member.gid, member.uname, member.gname = 0, 0, "", ""
    return member


def write_archive(path: str) -> None:
    with tarfile.open(path, "w:xz") as archive:
        for kind, ending in itertools.product(KINDS, ENDINGS):
            with contextlib.closing(StoreBroker(kind)) as broker:
                broker.start()
                for queue, size in SIZES.items():
                    client = broker.connect().publish(queue, range(PUBLISHED), size, with_id=True).subscribe(queue)
                    client.consume(ACKNOWLEDGED)
                    client.disconnect()
                getattr(broker, ending)()
                archive.add(broker.data, f"{kind}-{ending}", filter=anonymous)


class ReleasedFiles(StoreTest):
    def check_directory(self, archive_path: Path, kind: str, ending: str) -> None:
        broker = self.new_store_broker(kind)
        with tarfile.open(archive_path) as archive:
            for member in archive:
                if member.name.startswith(f"{kind}-{ending}/") and (contents := archive.extractfile(member)):
                    (broker.data / Path(member.name).name).write_bytes(contents.read())
        broker.start()
        last_ids = {}
        for queue, size in SIZES.items():
            client = broker.connect().subscribe(queue)
            for number in range(ACKNOWLEDGED, PUBLISHED):
                message = client.receive()
                self.assertEqual(message.body, (b"%d " % number).ljust(size, b"x"))
                last_ids[queue] = int(message.headers["message-id"])
                client.ack(message)
            client.disconnect()
        broker.stop()

        # The deduplication keys in the archive have expired, so this moves them into the window.
        with contextlib.closing(sqlite3.connect(broker.database, isolation_level=None)) as database:
            database.execute("UPDATE keys SET time = ?", [time.time_ns()])
            self.assertEqual(database.execute("SELECT * FROM totals").fetchone()[0], 0, "the bytes of a drained store")
        broker.start()
        for queue, size in SIZES.items():
            client = broker.connect().publish(queue, range(PUBLISHED + 1), size, with_id=True).subscribe(queue)
            message = client.receive()
            self.assertEqual(number_of(message), PUBLISHED, "the first message that is no duplicate")
            sequence_bits = (1 << 45) - 1
            self.assertGreater(int(message.headers["message-id"]) & sequence_bits, last_ids[queue] & sequence_bits)

    def check_broker(self, kind: str) -> None:
        self.assertTrue(ARCHIVES)
        for archive, ending in itertools.product(ARCHIVES, ENDINGS):
            with self.subTest(archive=archive.name, ending=ending):
                self.check_directory(archive, kind, ending)

    def test_the_cpp_broker_keeps_messages_ids_and_deduplication_keys(self) -> None:
        self.check_broker("CPP_BROKER")

    def test_the_stomp_broker_keeps_messages_ids_and_deduplication_keys(self) -> None:
        self.check_broker("STOMP_BROKER")


if __name__ == "__main__":
    write_archive(sys.argv[1])

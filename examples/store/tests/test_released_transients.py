"""The C++ broker opens a data directory in which an earlier release of it kept transient messages.

released/transients/0.3.0.tar.xz has two such directories: one after a clean shutdown, and one after a kill that has left
spilled messages behind. Running this file with the archive's path, and that release's broker as CPP_BROKER, has written it.
"""

import contextlib
import shutil
import sys
import tarfile
import time
from pathlib import Path

from brokers import StoreBroker, StoreTest
from client import KIB, Client, number_of, send_frame
from test_released_files import ENDINGS, anonymous
from test_salvage import query

ARCHIVE = Path(__file__).parent / "released/transients/0.3.0.tar.xz"
SPILL_DIRECTORY, SPILL_DATABASE = "queues.db.spill", "transient-messages.db"
# The first queue has had only transient messages, so the store does not know it. The second far exceeds the broker's memory.
LIVE, BACKLOG, SIZE = "/queue/live", "/queue/backlog", 100 * KIB
# A message's number is also its sequence number. The last ones are transient, so they are above all durable rows.
LIVE_NUMBERS, BACKLOG_NUMBERS, DURABLE = range(1, 21), range(21, 201), range(30, 190, 10)


def publish_mixed(client: Client, queue: str, numbers: range) -> None:
    for number in numbers:
        frame = send_frame(queue, number, SIZE, with_id=True)
        client.write(frame if number in DURABLE else frame.replace(b"persistent:true", b"persistent:false"))
        client.expect("RECEIPT")


def write_archive(path: str) -> None:
    with tarfile.open(path, "w:xz") as archive:
        for ending in ENDINGS:
            with contextlib.closing(StoreBroker("CPP_BROKER")) as broker:
                broker.start()
                client = broker.connect().subscribe(LIVE)
                publish_mixed(client, LIVE, LIVE_NUMBERS)
                assert [int(client.receive().headers["message-id"]) for _ in LIVE_NUMBERS] == list(LIVE_NUMBERS)
                publish_mixed(client, BACKLOG, BACKLOG_NUMBERS)
                assert query(broker.data / SPILL_DIRECTORY / SPILL_DATABASE, "SELECT 1 FROM messages")
                getattr(broker, ending)()
                archive.add(broker.data, ending, filter=anonymous)


class ReleasedTransients(StoreTest):
    def extract(self, ending: str) -> StoreBroker:
        broker = self.new_store_broker("CPP_BROKER")
        with tarfile.open(ARCHIVE) as archive:
            archive.extractall(broker.data.parent, [member for member in archive if member.name.startswith(ending)])
        (broker.data.parent / ending).replace(broker.data)
        self.assertEqual((broker.data / SPILL_DIRECTORY / SPILL_DATABASE).exists(), ending == "kill")
        return broker

    def check_directory(self, ending: str) -> None:
        broker = self.extract(ending)
        broker.start()
        self.assertFalse((broker.data / SPILL_DIRECTORY).exists())
        client = broker.connect().subscribe(BACKLOG)
        for number in DURABLE:
            message = client.receive()
            self.assertEqual(message.body, (b"%d " % number).ljust(SIZE, b"x"))
            self.assertEqual(int(message.headers["message-id"]), number)
            client.ack(message)
        client.disconnect()
        broker.stop()
        self.assertEqual(query(broker.database, "SELECT count(*) FROM messages"), [(0,)])
        self.assertEqual(query(broker.database, "SELECT bytes FROM totals"), [(0,)], "what counts against the disk quota")

        # The deduplication keys in the archive have expired, so this moves them into the window.
        query(broker.database, f"UPDATE keys SET time = {time.time_ns()}")
        broker.start()
        broker.connect().publish(BACKLOG, DURABLE, with_id=True)
        for queue, lost in (BACKLOG, BACKLOG_NUMBERS[-1]), (LIVE, LIVE_NUMBERS[-1]):
            message = broker.connect().publish(queue, [lost], with_id=True).subscribe(queue).receive()
            self.assertEqual(number_of(message), lost, "only the resend of a transient message is no duplicate")
            self.assertGreater(int(message.headers["message-id"]), BACKLOG_NUMBERS[-1])

    def test_durable_messages_and_their_ids_survive_and_transient_ones_leave_nothing_behind(self) -> None:
        for ending in ENDINGS:
            with self.subTest(ending):
                self.check_directory(ending)

    def test_a_linked_spill_directory_loses_only_the_spilled_messages(self) -> None:
        broker = self.extract("kill")
        other_disk = broker.data.parent / "other-disk"
        shutil.move(broker.data / SPILL_DIRECTORY, other_disk)
        (broker.data / SPILL_DIRECTORY).symlink_to(other_disk)
        (other_disk / "notes").touch()
        broker.start()
        self.assertEqual([path.name for path in (broker.data / SPILL_DIRECTORY).iterdir()], ["notes"])


if __name__ == "__main__":
    write_archive(sys.argv[1])

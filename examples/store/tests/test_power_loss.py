"""No confirmed message is lost when the power fails after other faults. The power loss is simulated; see disk.py."""

import collections
import contextlib
import functools
import os
import random
import sqlite3
import sys
import unittest
from collections.abc import Callable, Iterator

from brokers import KINDS, StoreTest
from client import KIB, MIB, TIMEOUT, in_background
from disk import Call, Target
from simulation import Backup, Simulation

LARGE = 200 * KIB
FOREVER = 1 << 40


@contextlib.contextmanager
def simulate(kind: str, queues: int = 1, seed: int = 0) -> Iterator[Simulation]:
    with contextlib.closing(Simulation(kind, queues, seed)) as simulation:
        try:
            yield simulation
        except Exception as error:
            raise AssertionError(f"{error}\nThe broker has logged:\n{simulation.broker.stderr}") from error


def on_both_brokers(test: Callable[[Sequences, Simulation], None]) -> Callable[[Sequences], None]:
    """Gives the test a running broker with a few messages, and cuts the power afterwards."""

    @functools.wraps(test)
    def run(self: Sequences) -> None:
        for kind in KINDS:
            with self.subTest(kind), simulate(kind) as simulation:
                self.addCleanup(os.umask, os.umask(0o022))
                self.assertTrue(simulation.start())
                simulation.publish(20, KIB)
                test(self, simulation)
                simulation.lose_power_and_verify()

    return run


class Sequences(unittest.TestCase):
    def crash_before_a_flush(self, simulation: Simulation) -> None:
        simulation.disk.inject(Call.FLUSH, Target.LOG, kills=True)
        simulation.publish(1, KIB)
        self.assertEqual(simulation.queues[0].promised, 20)
        self.assertTrue(simulation.start())

    def cut_a_checkpoint_short(self, simulation: Simulation, with_faults: bool = False) -> Backup:
        """Publishes until a checkpoint has copied the part of the log that precedes a backup's read."""
        control = simulation.disk.control
        backup = simulation.backup = Backup(simulation, with_faults)
        simulation.publish(10, LARGE // 4)
        backup.set_reading(True)
        writes = control.database_writes
        simulation.publish(FOREVER, KIB, until=lambda: control.database_writes > writes)
        simulation.publish(1, KIB)
        backup.set_reading(False)
        return backup

    def fail_a_checkpoint_of(self, backup: Backup, simulation: Simulation) -> None:
        simulation.disk.inject(Call.FLUSH, Target.DATABASE)
        backup.run("PRAGMA wal_checkpoint")
        self.assertEqual(simulation.disk.control.injected, 1)

    @on_both_brokers
    def test_a_duplicate_of_an_unflushed_commit_is_not_confirmed_and_then_lost(self, simulation: Simulation) -> None:
        self.crash_before_a_flush(simulation)
        simulation.publish(0, KIB)
        self.assertEqual(simulation.queues[0].confirmed, 21)

    @on_both_brokers
    def test_the_id_of_an_unflushed_commit_is_not_delivered_and_then_reused(self, simulation: Simulation) -> None:
        self.crash_before_a_flush(simulation)
        simulation.subscribe(acknowledges=False)
        simulation.wait_until(lambda: simulation.queues[0].last_delivered == 20)

    @on_both_brokers
    def test_a_restart_does_not_append_behind_a_failed_flush(self, simulation: Simulation) -> None:
        simulation.disk.inject(Call.FLUSH, Target.LOG, count=FOREVER)
        simulation.publish(1, KIB, until=lambda: simulation.disk.control.injected > 0)
        simulation.kill()
        simulation.disk.heal()
        self.assertTrue(simulation.start())
        simulation.publish(20, KIB)

    @on_both_brokers
    def test_failed_flushes_of_a_commit_are_logged_and_retried(self, simulation: Simulation) -> None:
        simulation.disk.inject(Call.FLUSH, Target.LOG, count=5)
        simulation.publish(20, KIB)
        self.assertEqual(simulation.queues[0].confirmed, 40)
        self.assertIn("disk I/O error", simulation.broker.stderr)

    @on_both_brokers
    def test_a_failed_flush_of_a_checkpoint_stops_the_broker(self, simulation: Simulation) -> None:
        simulation.disk.inject(Call.FLUSH, Target.DATABASE)
        backup = self.cut_a_checkpoint_short(simulation)
        self.assertFalse(simulation.is_running)
        self.assertEqual(simulation.wait_for_exit(), 1)
        self.assertIn("a checkpoint could not flush", simulation.broker.stderr)
        backup.close()  # as the last connection, it makes a checkpoint of its own, and deletes the log
        self.assertTrue(simulation.start())

    @on_both_brokers
    def test_another_connection_does_not_carry_a_failed_checkpoint_over_a_restart(self, simulation: Simulation) -> None:
        simulation.disk.inject(Call.FLUSH, Target.DATABASE, kills=True)
        backup = self.cut_a_checkpoint_short(simulation, with_faults=True)
        self.fail_a_checkpoint_of(backup, simulation)
        simulation.disk.evict()
        self.assertTrue(simulation.start())
        simulation.publish(20, KIB)
        self.assertEqual(simulation.stop(), 0)

    @on_both_brokers
    def test_another_process_cannot_lose_the_pages_of_a_partial_checkpoint(self, simulation: Simulation) -> None:
        backup = self.cut_a_checkpoint_short(simulation, with_faults=True)
        simulation.kill()
        self.fail_a_checkpoint_of(backup, simulation)
        backup.close()
        self.assertTrue(simulation.start())

    @on_both_brokers
    def test_failing_checkpoints_pause_producers_instead_of_filling_the_disk(self, simulation: Simulation) -> None:
        control, log = simulation.disk.control, simulation.broker.data / "queues.db-wal"
        simulation.publish(20, LARGE)
        simulation.consume_all()  # leaves free pages, so that only checkpoints write to the database
        simulation.disk.inject(Call.WRITE, Target.DATABASE, count=FOREVER)
        simulation.publish(FOREVER, LARGE, until=lambda: control.injected > 0)
        size = log.stat().st_size
        simulation.publish(FOREVER, LARGE, until=lambda: control.injected > 8)
        self.assertLessEqual(log.stat().st_size, size)
        self.assertIn("checkpoint", simulation.broker.stderr)
        simulation.disk.heal()
        simulation.publish(5, LARGE)
        self.assertTrue(simulation.is_running)

    @on_both_brokers
    def test_a_failed_checkpoint_at_shutdown_is_reported(self, simulation: Simulation) -> None:
        simulation.disk.inject(Call.FLUSH, Target.DATABASE)
        simulation.stop()
        self.assertIn("a checkpoint could not flush", simulation.broker.stderr)

    @on_both_brokers
    def test_a_broker_does_not_start_if_it_cannot_make_its_files_durable(self, simulation: Simulation) -> None:
        simulation.kill()
        for call, target in (Call.WRITE, Target.LOG), *((Call.FLUSH, target) for target in Target):
            simulation.disk.inject(call, target, count=FOREVER)
            self.assertFalse(simulation.start(), f"despite a failed {call.name} of {target.name}")
        simulation.disk.heal()

    @on_both_brokers
    def test_a_broker_starts_on_a_full_disk_and_drains_it(self, simulation: Simulation) -> None:
        simulation.publish(100, 10 * KIB)
        for stop in simulation.kill, simulation.stop, simulation.kill:
            stop()
            simulation.disk.fill()
            self.assertTrue(simulation.start())
        simulation.consume_all()
        simulation.publish(20, KIB)
        self.assertEqual(simulation.queues[0].confirmed, 140)

    @on_both_brokers
    def test_a_broker_drains_a_disk_that_its_own_database_has_filled(self, simulation: Simulation) -> None:
        control = simulation.disk.control
        simulation.subscribe()
        simulation.publish(150, LARGE)  # the log reaches its full size
        simulation.kill()
        self.assertTrue(simulation.start())
        simulation.disk.fill(MIB // 2)
        simulation.publish(FOREVER, 20 * KIB, until=lambda: control.injected > 4)
        self.assertGreater(control.injected, 4)
        simulation.consume_all()
        simulation.publish(1, KIB)
        self.assertTrue(simulation.is_running)

    @on_both_brokers
    def test_a_restart_waits_for_another_writer_but_not_for_a_reader(self, simulation: Simulation) -> None:
        backup = simulation.backup = Backup(simulation)
        backup.set_reading(True)
        self.crash_before_a_flush(simulation)
        simulation.kill()
        backup.set_reading(False)
        backup.run("BEGIN IMMEDIATE")
        starting = in_background(simulation.start)
        simulation.broker.wait_for_log("database is locked")
        backup.run("ROLLBACK")
        self.assertTrue(starting.result(TIMEOUT))
        simulation.publish(0, KIB)

    @on_both_brokers
    def test_other_users_cannot_read_new_files(self, simulation: Simulation) -> None:
        for step in lambda: None, simulation.stop:
            step()
            files = list(simulation.broker.data.iterdir())
            self.assertIn(simulation.broker.database, files)
            self.assertEqual([file.name for file in files if file.stat().st_mode & 0o077], [])
        if simulation.broker.kind == "STOMP_BROKER":  # the C++ store creates no directory
            self.assertEqual(simulation.broker.data.stat().st_mode & 0o077, 0)


class Allocation(StoreTest):
    def test_draining_a_compacted_file_does_not_extend_it(self) -> None:
        for kind in KINDS:
            with self.subTest(kind):
                broker = self.new_store_broker(kind)
                broker.start()
                broker.connect().publish("/queue/a", range(20), KIB)
                broker.stop()
                with contextlib.closing(sqlite3.connect(broker.database)) as database:
                    database.execute("VACUUM")
                size = broker.database.stat().st_size
                self.assertLess(size, MIB // 2)
                broker.start()
                consumer = broker.connect().subscribe("/queue/a")
                self.assert_numbers(consumer.consume(20), range(20))
                consumer.disconnect()
                broker.stop()
                self.assertEqual(broker.database.stat().st_size, size)

    def test_startup_reclaims_the_space_that_a_power_loss_has_released(self) -> None:
        """Otherwise, the log or another process could take it, and no checkpoint would ever fit."""
        for kind in KINDS:
            with self.subTest(kind):
                broker = self.new_store_broker(kind)
                broker.start()
                broker.connect().publish("/queue/a", range(100), 20 * KIB)
                broker.kill()
                os.truncate(broker.database, 16 * KIB)  # all later pages are still only in the log
                broker.start()
                self.assertGreater(broker.database.stat().st_size, 100 * 20 * KIB)
                self.assert_numbers(broker.drain("/queue/a"), range(100))


class Seed:
    """Chooses a workload, up to three faults, and the moment of the power loss.

    Further work repairs most damage before the power fails, so uniform choices would rarely find a fault. Each seed
    therefore aims at one file: at the log with a few messages between its faults, or at the database's checkpoints.
    """

    def __init__(self, simulation: Simulation, seed: int, tally: collections.Counter[str]) -> None:
        self.simulation, self.tally, self.disk = simulation, tally, simulation.disk
        # How often the simulation's own generator is used depends on timing, so the plan has another.
        chance = self.chance = random.Random(seed)
        self.target = chance.choice([Target.LOG, Target.LOG, Target.DATABASE, Target.DATABASE, Target.ANY])
        self.size = LARGE if self.target == Target.DATABASE else chance.choice([100, 5 * KIB, 50 * KIB, LARGE])
        self.counts = [0, 0, 1, 3] if self.target == Target.LOG else [0, 3, 30, 200]  # with 0, it only resends
        self.window = chance.choice([1, 1, 1, 4, 30])
        self.has_backup = chance.random() < (0.7 if self.target == Target.DATABASE else 0.2)
        self._writes_before_read = 0

    def play(self) -> None:
        simulation, chance = self.simulation, self.chance
        if chance.random() < 0.85:  # otherwise, the first fault hits the creation of the database
            self.start_healthy()
            self.work(chance.choice([1, 30, 100]))
        faults = [self.kill, self.fail_flushes] * 2 + [self.fail_writes, self.fill, self.restart]
        for fault in chance.choices(faults, k=chance.choice([0, 1, 1, 1, 2, 2, 3, 3])):
            fault()
            self.disk.heal()
            if not simulation.is_running and chance.random() < 0.3:
                self.disk.evict()
        if chance.random() < 0.4:
            self.inject("power loss during a call", Call.ANY, kills=True)
        elif simulation.is_running or chance.random() < 0.9:
            self.start_healthy()
            self.work(chance.choice(self.counts))
        simulation.lose_power_and_verify(chance.choice([0, 0, 0.5, 0.95]))

    def kill(self) -> None:
        self.inject("kill", self.chance.choice([Call.WRITE, Call.FLUSH, Call.FLUSH]), kills=True)

    def fail_writes(self) -> None:
        self.inject("failed write", Call.WRITE)

    def fail_flushes(self) -> None:
        self.inject("failed flush", Call.FLUSH)

    def inject(self, fault: str, calls: Call, kills: bool = False) -> None:
        simulation, chance, control = self.simulation, self.chance, self.disk.control
        skip = chance.randrange(chance.choice([2, 4] if calls == Call.FLUSH else [4, 60]))
        count = 1 if kills else chance.choice([1, 3, FOREVER, FOREVER])
        enough = min(count, chance.randint(1, 4))
        is_late = chance.random() < 0.7  # otherwise, it can hit a recovery
        if is_late:
            self.start_healthy()
        self.disk.inject(calls, self.target, skip=skip, count=count, kills=kills)
        if simulation.is_running or simulation.start():
            self.work(400, until=lambda: control.injected >= enough, consumes=self.target == Target.DATABASE)
        if simulation.is_running and (kills or chance.random() < 0.7):
            self.end_process()  # the fault may still be pending, and hit the shutdown
        if control.injected > 0:
            self.tally[fault] += 1

    def fill(self) -> None:
        self.start_healthy()
        self.disk.fill(self.chance.choice([0, 100 * KIB, 2 * MIB]))
        self.work(400, until=lambda: self.disk.control.injected > 2)
        self.tally["full disk"] += self.disk.control.injected > 0
        if self.chance.random() < 0.5:
            self.end_process()
            self.disk.fill()
            self.start_healthy()

    def restart(self) -> None:
        self.start_healthy()
        self.work(self.chance.choice(self.counts))
        self.end_process()
        self.tally["restart"] += 1

    def start_healthy(self) -> None:
        if not self.simulation.is_running and not self.simulation.start():
            raise AssertionError("the broker does not start, although no call has failed")

    def end_process(self) -> None:
        simulation = self.simulation
        # A shutdown would wait several seconds for a reader, or for a disk that keeps failing.
        control = self.disk.control
        is_stuck = control.free_bytes < 4 * MIB or (control.injected > 0 and control.remaining > 3)
        if is_stuck or (simulation.backup and simulation.backup.is_reading) or self.chance.random() < 0.5:
            simulation.kill()
        else:
            simulation.stop()
        if simulation.backup and self.chance.random() < 0.3:
            simulation.backup.close()
            simulation.backup = None

    def work(self, count: int, until: Callable[[], bool] = lambda: False, consumes: bool = False) -> None:
        simulation, chance = self.simulation, self.chance
        if self.has_backup and not simulation.backup:
            simulation.backup = Backup(simulation)
        if consumes or chance.random() < 0.5:
            simulation.subscribe(chance.choice([1, 10, 100]), acknowledges=consumes or chance.random() < 0.7)

        def is_done() -> bool:
            self.move_backup()
            return until()

        simulation.publish(count, self.size, self.window, is_done)

    def move_backup(self) -> None:
        """A read usually lasts until it has cut a checkpoint short."""
        backup, writes = self.simulation.backup, self.disk.control.database_writes
        roll = self.simulation.chance.random()
        if backup and backup.is_reading and (writes > self._writes_before_read or roll < 0.01):
            backup.set_reading(False)
        elif backup and not backup.is_reading and roll < 0.1:
            self._writes_before_read = writes
            backup.set_reading(True)


class Seeds(unittest.TestCase):
    def play_seeds(self, kind: str) -> None:
        """The threads of the broker add randomness of their own, so a failing seed may need several runs."""
        first, count = int(os.environ.get("FIRST_SEED", 0)), int(os.environ.get("SEEDS", 25))
        tally: collections.Counter[str] = collections.Counter()
        for seed in range(first, first + count):
            with self.subTest(seed=seed), simulate(kind, 1 + seed % 3, seed) as simulation:
                Seed(simulation, seed, tally).play()
                tally["torn log"] += "unreadable commit" in simulation.broker.stderr
                self.assertNotIn("is corrupt", simulation.broker.stderr)
                tally["confirmed messages"] += sum(queue.confirmed for queue in simulation.queues)
        summary = ", ".join(f"{what}: {number}" for what, number in sorted(tally.items()))
        print(f"\n{kind}, {count} seeds: {summary}", file=sys.stderr)
        if count >= 25:
            for fault in "kill", "failed write", "failed flush", "full disk", "restart", "power loss during a call":
                self.assertGreater(tally[fault], 0, f"no seed had a {fault}")

    def test_the_cpp_broker_keeps_every_confirmed_message(self) -> None:
        self.play_seeds("CPP_BROKER")

    def test_the_stomp_broker_keeps_every_confirmed_message(self) -> None:
        self.play_seeds("STOMP_BROKER")

"""A model of a disk and its page cache, for simulating a power loss under either broker.

The broker uses real files, which play the page cache, and disk.c records its calls. The model follows Linux:

- A page is certain to survive only once its file has been flushed, and a file only once its directory has been.
- A failed flush marks the file's dirty pages as clean. They remain readable until the cache evicts them, but no later
  flush writes them.

It assumes that a page of 4 KiB is written whole or not at all, and that a successful flush tells the truth.
"""

import contextlib
import ctypes
import enum
import fcntl
import mmap
import os
import random
import shutil
import struct
import tempfile
from collections.abc import Iterable, Iterator
from pathlib import Path

PAGE = 4096
PLENTY = 1 << 60
_HEAD = struct.Struct("4q")


class Call(enum.IntFlag):
    WRITE = 1
    FLUSH = 2
    ANY = 3  # that changes the disk
    READ = 4


class Target(enum.IntFlag):
    DATABASE = 1
    LOG = 2
    OTHER = 4
    ANY = 7


class _Event(enum.IntEnum):
    WRITTEN, TRUNCATED, FLUSHED, FLUSH_FAILED, DIRECTORY_FLUSHED, DELETED = range(6)


class Control(ctypes.Structure):
    """Shared with the broker's process."""

    # Of the `calls` to the `targets`, `skip` succeed, and then `remaining` fail or, with `kills`, end the process.
    # `injected` counts those, and the refusals for lack of `free_bytes`.
    _fields_ = [
        (name, ctypes.c_int64)
        for name in "calls targets skip remaining kills injected free_bytes database_writes".split()
    ]
    remaining: int
    injected: int
    free_bytes: int
    database_writes: int


def _put(image: bytearray, offset: int, data: bytes | bytearray) -> None:
    image.extend(bytes(max(0, offset - len(image))))
    image[offset : offset + len(data)] = data


def _resize(image: bytearray, size: int) -> None:
    _put(image, size, b"")
    del image[size:]


def _pages(start: int, end: int) -> range:
    return range(start // PAGE, -(-end // PAGE))


class _File:
    def __init__(self) -> None:
        self.cached, self.durable = bytearray(), bytearray()
        self.dirty: set[int] = set()
        self.dropped: set[int] = set()

    def write(self, offset: int, data: bytes) -> None:
        _put(self.cached, offset, data)
        self.dirty.update(_pages(offset, offset + len(data)))

    def truncate(self, size: int) -> None:
        self.dirty.update(_pages(size, len(self.cached)))
        _resize(self.cached, size)

    def flush(self, size: int, succeeds: bool) -> None:
        _resize(self.cached, size)
        if succeeds:
            self._write_back(self.dirty)
            _resize(self.durable, size)
        self.dropped = self.dropped - self.dirty if succeeds else self.dropped | self.dirty
        self.dirty = set()

    def evict(self) -> None:
        for page in self.dropped - self.dirty:
            place = slice(page * PAGE, (page + 1) * PAGE)
            size = len(self.cached[place])
            self.cached[place] = self.durable[place].ljust(size, b"\0")[:size]

    def lose_power(self, chance: random.Random, share: float) -> bytearray:
        self._write_back(page for page in sorted(self.dirty) if chance.random() < share)
        return self.durable

    def _write_back(self, pages: Iterable[int]) -> None:
        for page in pages:
            if data := self.cached[page * PAGE : (page + 1) * PAGE]:
                _put(self.durable, page * PAGE, data)


class _Directory:
    def __init__(self) -> None:
        self.durable: dict[str, _File | _Directory] = {}


class Disk:
    """Holds the files under `root`, which starts empty."""

    def __init__(self) -> None:
        self._scratch = Path(tempfile.mkdtemp(prefix="disk-model-")).resolve()
        self.root = self._scratch / "root"
        self.root.mkdir()
        self._trace = (self._scratch / "trace").open("w+b")
        with (self._scratch / "control").open("w+b") as shared:
            shared.truncate(ctypes.sizeof(Control))
            self.control = Control.from_buffer(mmap.mmap(shared.fileno(), 0))
        self.heal()
        self._files: dict[int, _File] = {}  # both by inode
        self._directories: dict[int, _Directory] = {}

    def close(self) -> None:
        self._trace.close()
        shutil.rmtree(self._scratch)

    def environment(self, *, with_faults: bool = True) -> dict[str, str]:
        """Returns the environment of a process that uses this disk."""
        settings = {"DISK_ROOT": self.root, "DISK_TRACE": self._scratch / "trace"}
        if with_faults:
            settings["DISK_CONTROL"] = self._scratch / "control"
        return {**os.environ, "LD_PRELOAD": os.environ["DISK_LIBRARY"]} | {k: str(v) for k, v in settings.items()}

    @contextlib.contextmanager
    def between_calls(self) -> Iterator[None]:
        """Pauses all disk calls. Kill a process only in here."""
        fcntl.flock(self._trace, fcntl.LOCK_EX)
        try:
            yield
        finally:
            fcntl.flock(self._trace, fcntl.LOCK_UN)

    def inject(self, calls: Call, targets: Target, *, skip: int = 0, count: int = 1, kills: bool = False) -> None:
        with self.between_calls():
            control = self.control
            control.calls, control.targets, control.skip, control.remaining = calls, targets, skip, count
            control.kills, control.injected = kills, 0

    def fill(self, free_bytes: int = 0) -> None:
        with self.between_calls():
            self.control.free_bytes, self.control.injected = free_bytes, 0

    def heal(self) -> None:
        with self.between_calls():
            self.control.remaining, self.control.free_bytes = 0, PLENTY

    def evict(self) -> None:
        """Replaces the pages that a failed flush has dropped with their contents on disk."""
        with self.between_calls():
            self._replay()
            for path, file in self._real_files():
                if file.dropped:
                    file.evict()
                    with path.open("r+b") as real:
                        real.write(file.cached)

    def lose_power(self, chance: random.Random, share: float = 0) -> None:
        """Replaces the files with what survives, including this share of the dirty pages. No process may be running.

        The model ends here, so later processes must not use environment().
        """
        self._replay()
        for path, file in self._real_files():
            if path.read_bytes().rstrip(b"\0") != file.cached.rstrip(b"\0"):
                raise AssertionError(f"the model has missed a change to {path.name}")
        root = self._directory(self.root.stat().st_ino)
        shutil.rmtree(self.root)

        def restore(path: Path, node: _File | _Directory) -> None:
            if isinstance(node, _File):
                path.write_bytes(node.lose_power(chance, share))
                return
            path.mkdir()
            for name, child in sorted(node.durable.items()):
                restore(path / name, child)

        restore(self.root, root)

    def _file(self, inode: int) -> _File:
        return self._files.setdefault(inode, _File())

    def _directory(self, inode: int) -> _Directory:
        return self._directories.setdefault(inode, _Directory())

    def _real_files(self) -> list[tuple[Path, _File]]:
        paths = (path for path in self.root.rglob("*") if path.is_file() and not path.name.endswith("-shm"))
        return [(path, self._file(path.stat().st_ino)) for path in paths]

    def _replay(self) -> None:
        while head := self._trace.read(_HEAD.size):
            event, inode, offset, size = _HEAD.unpack(head)
            data = self._trace.read(size)
            if event == _Event.WRITTEN:
                self._file(inode).write(offset, data)
            elif event == _Event.TRUNCATED:
                self._file(inode).truncate(offset)
            elif event == _Event.DELETED:
                self._files.pop(inode, None)
            elif event == _Event.DIRECTORY_FLUSHED:
                self._directory(inode).durable = {
                    name: self._directory(int(child)) if is_directory == "1" else self._file(int(child))
                    for child, is_directory, name in map(str.split, data.decode().splitlines())
                    if not name.endswith("-shm")
                }
            else:
                self._file(inode).flush(offset, event == _Event.FLUSHED)

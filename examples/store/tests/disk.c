// The part of the disk model that runs inside a broker, as a preloaded library. It injects faults, and records what
// happens to the files under DISK_ROOT in DISK_TRACE. disk.py replays that record, so no real flush is needed.
//
// Invariant: a call and its record happen under the trace's lock, which disk.py also takes in order to kill the broker.
// So the record always matches the files. The broker's threads share that lock through one descriptor, so they also take
// a mutex. Otherwise, one thread could release the lock during another's call.
#define _GNU_SOURCE // NOLINT(bugprone-reserved-identifier)
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <pthread.h>
#include <signal.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

// disk.py has the same definitions, and explains them.
enum Call { WRITE = 1, FLUSH = 2, READ = 4 };
enum Target { DATABASE = 1, LOG = 2, OTHER = 4 };
enum Event { WRITTEN, TRUNCATED, FLUSHED, FLUSH_FAILED, DIRECTORY_FLUSHED, DELETED };
struct Control {
    int64_t calls, targets, skip, remaining, kills, injected, free_bytes, database_writes;
};

static const char* root;
static int trace;
static pthread_mutex_t trace_mutex = PTHREAD_MUTEX_INITIALIZER;
static struct Control healthy = {.free_bytes = INT64_MAX / 2};
static volatile struct Control* control = &healthy;

__attribute__((constructor)) static void start(void) {
    const char *trace_path = getenv("DISK_TRACE"), *control_path = getenv("DISK_CONTROL");
    root = getenv("DISK_ROOT");
    if (root == NULL || trace_path == NULL) abort();
    trace = open(trace_path, O_WRONLY | O_APPEND);
    if (control_path == NULL) return;
    control = mmap(NULL, sizeof *control, PROT_READ | PROT_WRITE, MAP_SHARED, open(control_path, O_RDWR), 0);
}

struct File {
    char path[PATH_MAX];
    struct stat status;
    enum Target target;
};

// Takes the lock, unless the file is outside the model. SQLite rebuilds its index in the -shm file after a reboot.
static bool enter_path(struct File* file, const char* path) {
    if (realpath(path, file->path) == NULL || strncmp(file->path, root, strlen(root)) != 0) return false;
    const char* suffix = strrchr(file->path, '.');
    if (suffix == NULL) suffix = "";
    if (strcmp(suffix, ".db-shm") == 0) return false;
    file->target = strcmp(suffix, ".db") == 0 ? DATABASE : strcmp(suffix, ".db-wal") == 0 ? LOG : OTHER;
    pthread_mutex_lock(&trace_mutex);
    flock(trace, LOCK_EX);
    stat(file->path, &file->status);
    return true;
}

static bool enter(struct File* file, int descriptor) {
    char link[40];
    snprintf(link, sizeof link, "/proc/self/fd/%d", descriptor);
    return enter_path(file, link);
}

static int leave(int error) {
    flock(trace, LOCK_UN);
    pthread_mutex_unlock(&trace_mutex);
    if (error == 0) return 0;
    errno = error;
    return -1;
}

static void record(enum Event event, const struct File* file, int64_t offset, const void* bytes, size_t size) {
    int64_t head[] = {event, (int64_t)file->status.st_ino, offset, (int64_t)size};
    const struct iovec parts[] = {{head, sizeof head}, {(void*)bytes, size}};
    if (writev(trace, parts, 2) != (ssize_t)(sizeof head + size)) abort();
}

static bool must_fail(enum Call call, const struct File* file) {
    if (control->remaining == 0 || !(control->calls & call) || !(control->targets & file->target)) return false;
    if (control->skip-- > 0) return false;
    control->remaining -= 1;
    control->injected += 1;
    if (control->kills) raise(SIGKILL);
    return true;
}

static bool allocate(const struct File* file, int64_t new_size) {
    const int64_t growth = new_size - file->status.st_size;
    if (growth > 0 && growth > control->free_bytes) {
        control->injected += 1;
        return false;
    }
    control->free_bytes -= growth;
    return true;
}

ssize_t pread64(int descriptor, void* bytes, size_t size, off_t offset) {
    struct File file;
    const int earlier_error = errno; // realpath() changes it, whereas a successful read does not
    if ((control->calls & READ) && enter(&file, descriptor) && leave(must_fail(READ, &file) ? EIO : 0) != 0) return -1;
    errno = earlier_error;
    return syscall(SYS_pread64, descriptor, bytes, size, offset);
}

ssize_t pwrite64(int descriptor, const void* bytes, size_t size, off_t offset) {
    struct File file;
    if (!enter(&file, descriptor)) return syscall(SYS_pwrite64, descriptor, bytes, size, offset);
    const int64_t end = offset + (int64_t)size;
    if (end > file.status.st_size && !allocate(&file, end)) return leave(ENOSPC);
    const bool fails = must_fail(WRITE, &file);
    const size_t written = fails ? size / 2 : size; // a failed write can be a partial one
    if (syscall(SYS_pwrite64, descriptor, bytes, written, offset) != (long)written) abort();
    record(WRITTEN, &file, offset, bytes, written);
    control->database_writes += file.target == DATABASE && size > 1; // SQLite may allocate space with single bytes
    return leave(fails ? EIO : 0) == 0 ? (ssize_t)size : -1;
}

static int resize(const struct File* file, off_t size) {
    if (!allocate(file, size)) return leave(ENOSPC);
    if (syscall(SYS_truncate, file->path, size) != 0) abort();
    record(TRUNCATED, file, size, "", 0);
    return leave(0);
}

int ftruncate64(int descriptor, off_t size) {
    struct File file;
    return enter(&file, descriptor) ? resize(&file, size) : (int)syscall(SYS_ftruncate, descriptor, size);
}

int truncate64(const char* path, off_t size) {
    struct File file;
    return enter_path(&file, path) ? resize(&file, size) : (int)syscall(SYS_truncate, path, size);
}

int posix_fallocate64(int descriptor, off_t offset, off_t size) {
    struct File file;
    if (!enter(&file, descriptor)) return syscall(SYS_fallocate, descriptor, 0, offset, size) == 0 ? 0 : errno;
    if (offset + size <= file.status.st_size) return leave(0);
    return resize(&file, offset + size) == 0 ? 0 : errno;
}

int unlink(const char* path) {
    struct File file;
    if (!enter_path(&file, path)) return (int)syscall(SYS_unlinkat, AT_FDCWD, path, 0);
    const int error = syscall(SYS_unlinkat, AT_FDCWD, path, 0) == 0 ? 0 : errno;
    if (error == 0 && file.status.st_nlink == 1) {
        allocate(&file, 0);
        record(DELETED, &file, 0, "", 0); // a new file may get the same inode
    }
    return leave(error);
}

// The brokers ask only about the file system of their store.
int statvfs(const char* path, struct statvfs* status) {
    const fsblkcnt_t bytes = (fsblkcnt_t)control->free_bytes;
    *status = (struct statvfs){.f_bsize = 1, .f_frsize = 1, .f_blocks = bytes, .f_bfree = bytes, .f_bavail = bytes};
    return access(path, F_OK);
}

static void record_entries(const struct File* directory) {
    char list[4096] = "";
    DIR* entries = opendir(directory->path);
    if (entries == NULL) abort();
    const int directory_fd = dirfd(entries);
    if (directory_fd < 0) abort();
    for (const struct dirent* entry = readdir(entries); entry != NULL; entry = readdir(entries)) {
        struct stat status;
        if (entry->d_name[0] == '.' || fstatat(directory_fd, entry->d_name, &status, 0) != 0) continue;
        const size_t used = strlen(list);
        snprintf(list + used, sizeof list - used, "%ju %d %s\n", (uintmax_t)status.st_ino, S_ISDIR(status.st_mode), entry->d_name);
    }
    closedir(entries);
    record(DIRECTORY_FLUSHED, directory, 0, list, strlen(list));
}

int fsync(int descriptor) {
    struct File file;
    if (!enter(&file, descriptor)) return 0;
    const bool fails = must_fail(FLUSH, &file);
    if (!S_ISDIR(file.status.st_mode)) record(fails ? FLUSH_FAILED : FLUSHED, &file, file.status.st_size, "", 0);
    else if (!fails) record_entries(&file);
    return leave(fails ? EIO : 0);
}

int fdatasync(int descriptor) __attribute__((alias("fsync")));
ssize_t pread(int descriptor, void* bytes, size_t size, off_t offset) __attribute__((alias("pread64")));
ssize_t pwrite(int descriptor, const void* bytes, size_t size, off_t offset) __attribute__((alias("pwrite64")));
int ftruncate(int descriptor, off_t size) __attribute__((alias("ftruncate64")));
int truncate(const char* path, off_t size) __attribute__((alias("truncate64")));
int posix_fallocate(int descriptor, off_t offset, off_t size) __attribute__((alias("posix_fallocate64")));
int statvfs64(const char* path, struct statvfs64* status) __attribute__((alias("statvfs")));

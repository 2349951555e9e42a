// Preloaded into a server, this makes its data directory hang or slow down on request. See faulty-disk.ts.
//
// FAULTY_DISK is a directory. The faults apply to files below FAULTY_DISK/<member>/, while FAULTY_DISK/<member>.<fault> exists:
//   hung      every call that changes a file or syncs it blocks, and so does statfs
//   wal       the same, below member/wal only
//   database  the same, below member/snap only
//   slow      every sync and every write to an O_DSYNC descriptor takes 500 ms
//   full      every write fails with ENOSPC
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/uio.h>
#include <sys/vfs.h>
#include <unistd.h>

#define REAL(name) ((__typeof__(&name))dlsym(RTLD_NEXT, #name))

static int has_fault(const char *path, const char *fault) {
  const char *root = getenv("FAULTY_DISK");
  size_t length = root == NULL ? 0 : strlen(root);
  if (length == 0 || strncmp(path, root, length) != 0 || path[length] != '/') return 0;
  const char *end = strchr(path + length + 1, '/');
  if (end == NULL) return 0;
  char flag[PATH_MAX];
  snprintf(flag, sizeof flag, "%.*s.%s", (int)(end - path), path, fault);
  return access(flag, F_OK) == 0;
}

static void hang(const char *path) {
  while (has_fault(path, "hung") || (strstr(path, "/member/wal") && has_fault(path, "wal")) ||
         (strstr(path, "/member/snap") && has_fault(path, "database")))
    usleep(20000);
}

enum call { WRITE, SYNC, OTHER };

// Returns whether the call has to fail; errno is set then.
static int disturb(int fd, enum call call) {
  char link[32], path[PATH_MAX];
  snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
  ssize_t length = readlink(link, path, sizeof path - 1);
  if (length <= 0 || path[0] != '/') return 0;
  path[length] = '\0';
  hang(path);
  if (has_fault(path, "slow") && (call == SYNC || (call == WRITE && (fcntl(fd, F_GETFL) & O_DSYNC)))) usleep(500000);
  if (call != WRITE || !has_fault(path, "full")) return 0;
  errno = ENOSPC;
  return 1;
}

ssize_t pwrite(int fd, const void *bytes, size_t count, off_t at) {
  return disturb(fd, WRITE) ? -1 : REAL(pwrite)(fd, bytes, count, at);
}

ssize_t pwrite64(int fd, const void *bytes, size_t count, off64_t at) {
  return disturb(fd, WRITE) ? -1 : REAL(pwrite64)(fd, bytes, count, at);
}

ssize_t writev(int fd, const struct iovec *vectors, int count) {
  return disturb(fd, WRITE) ? -1 : REAL(writev)(fd, vectors, count);
}

int fsync(int fd) { return disturb(fd, SYNC) ? -1 : REAL(fsync)(fd); }
int fdatasync(int fd) { return disturb(fd, SYNC) ? -1 : REAL(fdatasync)(fd); }
int ftruncate64(int fd, off64_t length) { return disturb(fd, OTHER) ? -1 : REAL(ftruncate64)(fd, length); }

int open64(const char *path, int flags, ...) {
  va_list rest;
  va_start(rest, flags);
  int mode = flags & O_CREAT ? va_arg(rest, int) : 0;
  va_end(rest);
  if (flags & O_CREAT) hang(path);
  return REAL(open64)(path, flags, mode);
}

int rename(const char *from, const char *to) {
  hang(from);
  return REAL(rename)(from, to);
}

int unlink(const char *path) {
  hang(path);
  return REAL(unlink)(path);
}

int statfs64(const char *path, struct statfs64 *result) {
  hang(path);
  return REAL(statfs64)(path, result);
}

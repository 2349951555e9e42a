// Preloaded into a server, this makes one block of a file unreadable. See file-damage.ts.
//
// BAD_SECTOR names a file that holds an inode number and an offset, or does not exist. A read of the 4 kB at that offset fails
// with EIO. In a mapping that is made afterwards, an access to them raises SIGBUS, as it does on a real disk.
#define _GNU_SOURCE
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#define BLOCK 4096

// The offset of the bad block, if it is within that part of the file; otherwise -1.
static long bad_block(int fd, off64_t at, size_t count) {
  const char *control = getenv("BAD_SECTOR");
  FILE *file = fd < 0 || control == NULL ? NULL : fopen(control, "r");
  if (file == NULL) return -1;
  unsigned long inode;
  long block;
  struct stat status;
  int matches = fscanf(file, "%lu %ld", &inode, &block) == 2 && fstat(fd, &status) == 0 && status.st_ino == inode;
  fclose(file);
  return matches && block + BLOCK > at && block < at + (long)count ? block : -1;
}

ssize_t pread64(int fd, void *bytes, size_t count, off64_t at) {
  if (bad_block(fd, at, count) < 0) return syscall(SYS_pread64, fd, bytes, count, at);
  errno = EIO;
  return -1;
}

ssize_t pread(int fd, void *bytes, size_t count, off_t at) { return pread64(fd, bytes, count, at); }

void *mmap64(void *hint, size_t count, int access, int flags, int fd, off64_t at) {
  char *map = (char *)syscall(SYS_mmap, hint, count, access, flags, fd, at);
  long block = map == MAP_FAILED ? -1 : bad_block(fd, at, count);
  if (block < 0) return map;
  // A page beyond the end of a file raises SIGBUS.
  int empty = memfd_create("bad sector", MFD_CLOEXEC);
  syscall(SYS_mmap, map + (block - at), BLOCK, PROT_READ, MAP_SHARED | MAP_FIXED, empty, 0);
  close(empty);
  return map;
}

void *mmap(void *hint, size_t count, int access, int flags, int fd, off_t at) { return mmap64(hint, count, access, flags, fd, at); }

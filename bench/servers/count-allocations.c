// Preloaded into a server. Adds up its allocations of at least 1 kB in the first eight bytes of the file $ALLOCATIONS_FILE.
#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

extern void *__libc_malloc(size_t), *__libc_calloc(size_t, size_t), *__libc_realloc(void *, size_t);

static uint64_t *total;

__attribute__((constructor)) static void map_total(void) {
  int file = open(getenv("ALLOCATIONS_FILE"), O_RDWR);
  void *mapped = mmap(NULL, sizeof *total, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
  if (mapped == MAP_FAILED) abort();
  total = mapped;
  close(file);
}

static void count(size_t bytes) {
  if (bytes >= 1024 && total != NULL) __atomic_fetch_add(total, bytes, __ATOMIC_RELAXED);
}

void *malloc(size_t bytes) {
  count(bytes);
  return __libc_malloc(bytes);
}

void *calloc(size_t items, size_t bytes) {
  count(items * bytes);
  return __libc_calloc(items, bytes);
}

void *realloc(void *memory, size_t bytes) {
  count(bytes);
  return __libc_realloc(memory, bytes);
}

// Serves one sparse file from memory, with the latency and the rate limits of a disk, to back a loop device.
//
//   slow-device GIB MOUNTPOINT
//
// MOUNTPOINT/disk     The content. Requests overlap, as on a network disk. The rate limits form one strict queue.
// MOUNTPOINT/control  Accepts five numbers: ms per read, write and flush, then requests and MB per second (0: no limit).
//                     Returns five numbers: reads, bytes read, writes, bytes written and flushes.
//
// The program exits once its file system is unmounted and unused.
#define FUSE_USE_VERSION 312
#define _GNU_SOURCE
#include <errno.h>
#include <fuse.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <time.h>
#include <unistd.h>

enum kind { READ, WRITE, FLUSH, KINDS };

static char *disk;
static size_t disk_bytes;
// Guards the variables below.
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static double latency_ms[KINDS], iops, mb_per_second, queue_end_ms;
static size_t requests[KINDS], bytes[KINDS];

static double larger(double a, double b) { return a > b ? a : b; }

static void delay(enum kind kind, size_t length) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  double now_ms = now.tv_sec * 1e3 + now.tv_nsec / 1e6;
  pthread_mutex_lock(&lock);
  double wait_ms = latency_ms[kind];
  if (kind != FLUSH) {
    double start_ms = larger(queue_end_ms, now_ms);
    queue_end_ms = start_ms + larger(iops ? 1e3 / iops : 0, mb_per_second ? length / mb_per_second / 1e3 : 0);
    wait_ms += start_ms - now_ms;
  }
  requests[kind]++;
  bytes[kind] += length;
  pthread_mutex_unlock(&lock);
  if (wait_ms > 0) usleep(wait_ms * 1e3);
}

static int read_counts(char *buffer, size_t length) {
  pthread_mutex_lock(&lock);
  size_t needed = snprintf(buffer, length, "%zu %zu %zu %zu %zu", requests[READ], bytes[READ], requests[WRITE],
                           bytes[WRITE], requests[FLUSH]);
  pthread_mutex_unlock(&lock);
  return needed < length ? (int)needed : -EINVAL;
}

static int write_settings(const char *buffer, size_t length) {
  char text[128] = {0};
  if (length >= sizeof text) return -EINVAL;
  memcpy(text, buffer, length);
  pthread_mutex_lock(&lock);
  int found = sscanf(text, "%lf %lf %lf %lf %lf", &latency_ms[READ], &latency_ms[WRITE], &latency_ms[FLUSH], &iops,
                     &mb_per_second);
  pthread_mutex_unlock(&lock);
  return found == 5 ? (int)length : -EINVAL;
}

static int is_disk(const char *path) { return strcmp(path, "/disk") == 0; }

static void *on_init(struct fuse_conn_info *connection, struct fuse_config *config) {
  connection->max_background = connection->congestion_threshold = 128;
  config->attr_timeout = 1e6;
  return NULL;
}

static int on_getattr(const char *path, struct stat *stat, struct fuse_file_info *file) {
  mode_t mode = strcmp(path, "/") == 0 ? S_IFDIR | 0700 : S_IFREG | 0600;
  *stat = (struct stat){.st_mode = mode, .st_nlink = 1, .st_size = is_disk(path) ? disk_bytes : 0};
  return 0;
}

static int on_open(const char *path, struct fuse_file_info *file) {
  file->direct_io = !is_disk(path);
  return 0;
}

static int on_read(const char *path, char *buffer, size_t length, off_t offset, struct fuse_file_info *file) {
  if (!is_disk(path)) return offset == 0 ? read_counts(buffer, length) : 0;
  if (offset + length > disk_bytes) return -EINVAL;
  delay(READ, length);
  memcpy(buffer, disk + offset, length);
  return length;
}

static int on_write(const char *path, const char *buffer, size_t length, off_t offset, struct fuse_file_info *file) {
  if (!is_disk(path)) return write_settings(buffer, length);
  if (offset + length > disk_bytes) return -ENOSPC;
  delay(WRITE, length);
  memcpy(disk + offset, buffer, length);
  return length;
}

static int on_fsync(const char *path, int is_data_only, struct fuse_file_info *file) {
  delay(FLUSH, 0);
  return 0;
}

int main(int count, char **arguments) {
  if (count != 3) return fputs("usage: slow-device GIB MOUNTPOINT\n", stderr), 2;
  disk_bytes = (size_t)atol(arguments[1]) << 30;
  disk = mmap(NULL, disk_bytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
  if (disk == MAP_FAILED) return perror("mmap"), 1;
  madvise(disk, disk_bytes, MADV_HUGEPAGE);
  // A real device does not wait for the CPU.
  setpriority(PRIO_PROCESS, 0, -10);
  const struct fuse_operations operations = {
      .init = on_init, .getattr = on_getattr, .open = on_open, .read = on_read, .write = on_write, .fsync = on_fsync};
  char *options[] = {arguments[0], "-o", "max_threads=64", arguments[2]};
  return fuse_main(4, options, &operations, NULL);
}

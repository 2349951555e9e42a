// lock-files FILE...: locks the files in the page cache, prints a line, and exits when its input ends.
// Some hosts evict idle pages, which would turn a warm measurement into a cold one.
#include <fcntl.h>
#include <stdio.h>
#include <sys/mman.h>
#include <unistd.h>

int main(int count, char **paths) {
  for (int i = 1; i < count; i++) {
    int fd = open(paths[i], O_RDONLY);
    // A running member removes old files.
    off_t bytes = fd < 0 ? 0 : lseek(fd, 0, SEEK_END);
    if (bytes > 0 && mlock(mmap(NULL, bytes, PROT_READ, MAP_SHARED, fd, 0), bytes) != 0) return perror(paths[i]), 1;
  }
  puts("locked");
  fflush(stdout);
  getchar();
}

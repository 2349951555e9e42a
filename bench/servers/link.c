// Usage: link DELAY_US LISTEN_PORT TARGET_PORT [LISTEN_PORT TARGET_PORT...]
//
// Relays TCP connections on loopback, and delays each direction. Prints a line once it listens.
// It shares the cores with the measured servers, so it must be cheap: the bytes wait in a pipe and are never copied.
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <time.h>
#include <unistd.h>

// At a delay of 1 ms, a direction carries 256 MB/s or more.
#define PIPE_BYTES (256 * 1024)
#define CHUNKS 64
#define NS_PER_SECOND 1000000000

struct pair { int from, to; };
struct chunk { int64_t due_ns; ssize_t bytes; };

static int64_t delay_ns;

static void check(int succeeded, const char *what) {
  if (succeeded) return;
  perror(what);
  exit(1);
}

static int64_t now_ns(void) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  return (int64_t)now.tv_sec * NS_PER_SECOND + now.tv_nsec;
}

static struct sockaddr_in loopback(int port) {
  return (struct sockaddr_in){.sin_family = AF_INET, .sin_port = htons(port), .sin_addr = {htonl(INADDR_LOOPBACK)}};
}

// Blocks while the receiver does not read, which passes its backpressure on. Returns 0 if the receiver is gone.
static int deliver(int pipe_end, int to, ssize_t bytes) {
  while (bytes > 0) {
    ssize_t sent = splice(pipe_end, NULL, to, NULL, bytes, 0);
    if (sent <= 0) return 0;
    bytes -= sent;
  }
  return 1;
}

// Carries one direction between two sockets until it ends.
static void *carry(void *argument) {
  struct pair *sockets = argument;
  struct chunk queue[CHUNKS];
  uint64_t head = 0, tail = 0;
  int ends[2], is_open = 1, is_full = 0;
  check(pipe(ends) == 0, "link: pipe");
  check(fcntl(ends[1], F_SETPIPE_SZ, PIPE_BYTES) >= 0, "link: pipe size");
  while (is_open || head < tail) {
    int64_t wait_ns = head < tail ? queue[head % CHUNKS].due_ns - now_ns() : NS_PER_SECOND;
    if (wait_ns <= 0) {
      is_full = 0;
      if (deliver(ends[0], sockets->to, queue[head++ % CHUNKS].bytes)) continue;
      break;
    }
    struct pollfd input = {.fd = is_open && !is_full ? sockets->from : -1, .events = POLLIN};
    struct timespec timeout = {wait_ns / NS_PER_SECOND, wait_ns % NS_PER_SECOND};
    if (ppoll(&input, 1, &timeout, NULL) <= 0) continue;
    ssize_t bytes = splice(sockets->from, NULL, ends[1], NULL, PIPE_BYTES, SPLICE_F_NONBLOCK);
    if (bytes > 0) queue[tail++ % CHUNKS] = (struct chunk){now_ns() + delay_ns, bytes};
    else if (bytes == 0 || errno != EAGAIN) is_open = 0;
    is_full = head < tail && (bytes < 0 || tail - head == CHUNKS);
  }
  // Members do not half-close, so the end of one direction ends the connection.
  shutdown(sockets->to, SHUT_RDWR);
  shutdown(sockets->from, SHUT_RD);
  close(ends[0]);
  close(ends[1]);
  return NULL;
}

static void spawn(void *(*run)(void *), int from, int to) {
  struct pair *pair = malloc(sizeof *pair);
  check(pair != NULL, "link: malloc");
  *pair = (struct pair){from, to};
  pthread_t thread;
  check(pthread_create(&thread, NULL, run, pair) == 0 && pthread_detach(thread) == 0, "link: thread");
}

// `from` is an accepted socket, and `to` the target port.
static void *relay(void *argument) {
  struct pair *route = argument;
  struct sockaddr_in target = loopback(route->to);
  int near = route->from, far = socket(AF_INET, SOCK_STREAM, 0), on = 1;
  free(route);
  check(far >= 0, "link: socket");
  if (connect(far, (struct sockaddr *)&target, sizeof target) == 0) {
    setsockopt(near, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
    setsockopt(far, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
    struct pair there = {near, far}, back = {far, near};
    pthread_t thread;
    check(pthread_create(&thread, NULL, carry, &back) == 0, "link: thread");
    carry(&there);
    pthread_join(thread, NULL);
  }
  close(near);
  close(far);
  return NULL;
}

// `from` is a listening socket, and `to` the target port.
static void *serve(void *argument) {
  struct pair *route = argument;
  for (;;) {
    int near = accept(route->from, NULL, NULL);
    if (near >= 0) spawn(relay, near, route->to);
    else check(errno == ECONNABORTED || errno == EINTR, "link: accept");
  }
  return NULL;
}

int main(int count, char **arguments) {
  if (count < 4 || count % 2 != 0) {
    fputs("usage: link DELAY_US LISTEN_PORT TARGET_PORT [LISTEN_PORT TARGET_PORT...]\n", stderr);
    return 2;
  }
  delay_ns = atoll(arguments[1]) * 1000;
  signal(SIGPIPE, SIG_IGN);
  prctl(PR_SET_PDEATHSIG, SIGKILL);
  for (int i = 2; i < count; i += 2) {
    struct sockaddr_in address = loopback(atoi(arguments[i]));
    int listener = socket(AF_INET, SOCK_STREAM, 0), on = 1;
    setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
    check(bind(listener, (struct sockaddr *)&address, sizeof address) == 0 && listen(listener, 128) == 0, "link: listen");
    spawn(serve, listener, atoi(arguments[i + 1]));
  }
  puts("listening");
  fflush(stdout);
  for (;;) pause();
}

// Usage: link DELAY_US LISTEN_PORT TARGET_PORT [LISTEN_PORT TARGET_PORT...]
//
// Relays TCP connections on loopback, and delays each direction. Prints a line once it listens.
//
// It shares the cores with the measured servers, so its cost must be small and depend little on how they send. It wakes
// at a fixed tick instead of once per message, and the bytes wait in a pipe without being copied. A tick is 2/3 of
// the delay, and at most 2/3 ms. Bytes are read and delivered at ticks, so they take the delay, give or take a tick.
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <time.h>
#include <unistd.h>

// At a delay of 1 ms, a direction carries about 400 MB/s.
#define PIPE_BYTES (256 * 1024)
#define ROUTES_MAX 16
#define FLOWS_MAX 1024
#define TICK_US_MAX 666
// Enough for one read at every tick of a delay of 80 ms. Further bytes wait in the socket.
#define BATCHES_MAX 128

// The bytes that were read at one tick.
struct batch {
  long due_us;
  ssize_t bytes;
};

// One direction of a connection. Flows 2n and 2n + 1 belong together.
struct flow {
  int from, to, pipe[2], has_ended;
  // The pipe holds these bytes, and behind them the batches, which form a ring.
  ssize_t due_bytes;
  struct batch batches[BATCHES_MAX];
  int first_batch, batch_count;
};

static struct flow flows[FLOWS_MAX];
static int flow_count;

static void check(int succeeded, const char *what) {
  if (succeeded) return;
  perror(what);
  exit(1);
}

static long monotonic_us(void) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  return now.tv_sec * 1000000 + now.tv_nsec / 1000;
}

static struct sockaddr_in loopback(const char *port) {
  return (struct sockaddr_in){.sin_family = AF_INET, .sin_port = htons(atoi(port)), .sin_addr = {htonl(INADDR_LOOPBACK)}};
}

static void add_flow(int from, int to) {
  check(flow_count < FLOWS_MAX, "link: too many connections");
  struct flow *flow = &flows[flow_count++];
  int on = 1;
  *flow = (struct flow){.from = from, .to = to};
  check(pipe(flow->pipe) == 0 && fcntl(flow->pipe[1], F_SETPIPE_SZ, PIPE_BYTES) >= 0, "link: pipe");
  check(fcntl(to, F_SETFL, O_NONBLOCK) == 0, "link: fcntl");
  setsockopt(to, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
}

static void admit(int listener, struct sockaddr_in target) {
  int near = accept(listener, NULL, NULL);
  if (near < 0) return;
  int far = socket(AF_INET, SOCK_STREAM, 0);
  check(far >= 0, "link: socket");
  if (connect(far, (struct sockaddr *)&target, sizeof target) == 0) {
    add_flow(near, far);
    add_flow(far, near);
  } else {
    close(near);
    close(far);
  }
}

// Returns whether the flow is over. What the receiver does not take stays in the pipe, which passes backpressure on.
static int deliver(struct flow *flow, long now_us) {
  for (; flow->batch_count > 0 && flow->batches[flow->first_batch].due_us <= now_us; flow->batch_count--) {
    flow->due_bytes += flow->batches[flow->first_batch].bytes;
    flow->first_batch = (flow->first_batch + 1) % BATCHES_MAX;
  }
  if (flow->due_bytes > 0) {
    ssize_t bytes = splice(flow->pipe[0], NULL, flow->to, NULL, flow->due_bytes, SPLICE_F_NONBLOCK);
    if (bytes < 0) return errno != EAGAIN;
    flow->due_bytes -= bytes;
  }
  return flow->has_ended && flow->due_bytes == 0 && flow->batch_count == 0;
}

static void receive(struct flow *flow, long due_us) {
  if (flow->batch_count == BATCHES_MAX) return;
  ssize_t bytes = splice(flow->from, NULL, flow->pipe[1], NULL, PIPE_BYTES, SPLICE_F_NONBLOCK);
  if (bytes > 0) flow->batches[(flow->first_batch + flow->batch_count++) % BATCHES_MAX] = (struct batch){due_us, bytes};
  else if (bytes == 0 || errno != EAGAIN) flow->has_ended = 1;
}

// Members do not half-close, so the end of one direction ends the connection.
static void remove_connection(int first) {
  flow_count -= 2;
  for (int i = 0; i < 2; i++) {
    struct flow *flow = &flows[first + i];
    close(flow->from);
    close(flow->pipe[0]);
    close(flow->pipe[1]);
    *flow = flows[flow_count + i];
  }
}

int main(int count, char **arguments) {
  int routes = count / 2 - 1;
  if (count % 2 != 0 || routes < 1 || routes > ROUTES_MAX) {
    fputs("usage: link DELAY_US LISTEN_PORT TARGET_PORT [LISTEN_PORT TARGET_PORT...]\n", stderr);
    return 2;
  }
  signal(SIGPIPE, SIG_IGN);
  prctl(PR_SET_PDEATHSIG, SIGKILL);
  prctl(PR_SET_TIMERSLACK, 1);
  // The listeners, then the sources of the flows.
  static struct pollfd inputs[ROUTES_MAX + FLOWS_MAX];
  for (int i = 0; i < routes; i++) {
    struct sockaddr_in address = loopback(arguments[2 + 2 * i]);
    int listener = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0), on = 1;
    setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
    check(bind(listener, (struct sockaddr *)&address, sizeof address) == 0 && listen(listener, 128) == 0, "link: listen");
    inputs[i] = (struct pollfd){.fd = listener, .events = POLLIN};
  }
  puts("listening");
  fflush(stdout);
  int delay_us = atoi(arguments[1]), tick_us = delay_us * 2 / 3 < TICK_US_MAX ? delay_us * 2 / 3 : TICK_US_MAX;
  for (;; usleep(tick_us)) {
    // On average, bytes wait half a tick to be read, and half a tick after they are due.
    long now_us = monotonic_us(), due_us = now_us + delay_us - tick_us;
    for (int i = flow_count - 2; i >= 0; i -= 2)
      if (deliver(&flows[i], now_us) | deliver(&flows[i + 1], now_us)) remove_connection(i);
    for (int i = 0; i < flow_count; i++) inputs[routes + i] = (struct pollfd){.fd = flows[i].from, .events = POLLIN};
    if (poll(inputs, routes + flow_count, 0) <= 0) continue;
    for (int i = 0; i < flow_count; i++)
      if (inputs[routes + i].revents != 0) receive(&flows[i], due_us);
    for (int i = 0; i < routes; i++)
      if (inputs[i].revents != 0) admit(inputs[i].fd, loopback(arguments[3 + 2 * i]));
  }
}

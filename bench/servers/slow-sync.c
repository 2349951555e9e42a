// Usage: slow-sync CONTROL_FILE DELAY_MS COMMAND [ARGUMENT...]
//
// Runs the command under this process ID. While the control file exists, each sync of the command waits for the delay
// and appends a byte to that file. A sync is fsync, fdatasync, or a positioned write to a descriptor with O_DSYNC.
// A seccomp filter passes these calls to a child process, because a preloaded library would not reach etcd: Go makes
// its system calls without libc. Needs Linux 5.5, and no privileges.
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <pthread.h>
#include <signal.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

// So that concurrent syncs wait at the same time.
#define THREADS 8

static const char *control_file;
static int delay_ms;
static int listener;

static void check(int succeeded, const char *what) {
  if (succeeded) return;
  perror(what);
  exit(1);
}

static int is_sync(const struct seccomp_notif *call) {
  if (call->data.nr == SYS_fsync || call->data.nr == SYS_fdatasync) return 1;
  char path[64];
  snprintf(path, sizeof path, "/proc/%u/fdinfo/%d", call->pid, (int)call->data.args[0]);
  FILE *info = fopen(path, "r");
  unsigned flags = 0;
  check(info != NULL && fscanf(info, "pos: %*s flags: %o", &flags) == 1, path);
  fclose(info);
  return flags & O_DSYNC;
}

static void *delay_syncs(void *unused) {
  for (;;) {
    struct seccomp_notif call = {0};
    if (ioctl(listener, SECCOMP_IOCTL_NOTIF_RECV, &call) != 0) {
      check(errno == EINTR || errno == ENOENT, "slow-sync: receive");
      continue;
    }
    int control = open(control_file, O_WRONLY | O_APPEND);
    if (control >= 0 && is_sync(&call)) {
      check(write(control, ".", 1) == 1, control_file);
      usleep(delay_ms * 1000);
    }
    if (control >= 0) close(control);
    struct seccomp_notif_resp response = {.id = call.id, .flags = SECCOMP_USER_NOTIF_FLAG_CONTINUE};
    check(ioctl(listener, SECCOMP_IOCTL_NOTIF_SEND, &response) == 0 || errno == ENOENT, "slow-sync: respond");
  }
  return unused;
}

int main(int count, char **arguments) {
  if (count < 4) {
    fputs("usage: slow-sync CONTROL_FILE DELAY_MS COMMAND [ARGUMENT...]\n", stderr);
    return 2;
  }
  control_file = arguments[1];
  delay_ms = atoi(arguments[2]);
  struct sock_filter rules[] = {
      BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
      BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_pwrite64, 4, 0),
      BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_pwritev, 3, 0),
      BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_fsync, 2, 0),
      BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_fdatasync, 1, 0),
      BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
      BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_USER_NOTIF),
  };
  struct sock_fprog filter = {sizeof rules / sizeof *rules, rules};
  check(prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0, "slow-sync: prctl");
  listener = syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, SECCOMP_FILTER_FLAG_NEW_LISTENER, &filter);
  check(listener >= 0, "slow-sync: seccomp");

  pid_t parent = getpid(), child = fork();
  check(child >= 0, "slow-sync: fork");
  if (child > 0) check(execvp(arguments[3], arguments + 3) == 0, arguments[3]);
  prctl(PR_SET_PDEATHSIG, SIGKILL);
  if (getppid() != parent) return 0;
  pthread_t thread;
  for (int i = 1; i < THREADS; i++) check(pthread_create(&thread, NULL, delay_syncs, NULL) == 0, "slow-sync: thread");
  delay_syncs(NULL);
}

/*
 * origin is the HTTP/1.1 backend for every proxy in the benchmark. It runs one epoll thread and sends fixed responses
 * over keep-alive connections. It does as little work as possible, because it shares a core with the load generator.
 *
 *   origin ADDRESS:PORT...      "*:PORT" listens on every 127.x.y.z address, over loopback only
 *
 * The first letter of the path selects the response:
 *   /s...  128 bytes (the default)      /m...  16 KiB      /l...  1 MiB
 *   /j...  50 KB of JSON                /w...  a WebSocket handshake for the sample key of RFC 6455
 *   /v...  the request head as received, so that the runner can see which headers a proxy adds
 * A request body is read according to its Content-Length and discarded, and the response has 128 bytes.
 * Input that begins with the byte 0x82, like a binary WebSocket frame, is sent back. So are UDP datagrams.
 */
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>

#include "batch.h"

#define LITTLE 1024 /* responses up to this size are sent in batches */

enum { SMALL, MEDIUM, LARGE, JSON, SWITCH, KINDS };
static const int size[KINDS] = {128, 16 << 10, 1 << 20, 50000, 0};

static char *answer[KINDS]; /* head and body, ready to send */
static int answer_len[KINDS];

struct conn {
  int fd, listener, udp;
  int in;          /* bytes in buf */
  long skip;       /* bytes of a request body still to come */
  const char *out; /* response being sent, or NULL */
  int out_len, out_off;
  char *echo;      /* this connection's response to /v */
  char buf[8192];
};

static int ep;
static struct batch reads = {.op = IORING_OP_RECV}, writes = {.op = IORING_OP_SEND};
static int together; /* responses are queued in writes */

static void watch(struct conn *c, unsigned events) {
  struct epoll_event e = {events, {.ptr = c}};
  epoll_ctl(ep, EPOLL_CTL_ADD, c->fd, &e);
}

static void reply(struct conn *c, int kind) {
  c->out = answer[kind], c->out_len = answer_len[kind], c->out_off = 0;
}

static void reply_echo(struct conn *c, int head_len) {
  c->echo = malloc(head_len + 128);
  c->out_len = sprintf(c->echo, "HTTP/1.1 200 OK\r\nContent-Type: text/plain\r\nContent-Length: %d\r\n\r\n", head_len);
  memcpy(c->echo + c->out_len, c->buf, head_len);
  c->out_len += head_len, c->out = c->echo, c->out_off = 0;
}

/* flush sends the rest of the response. It returns 1 when done, 0 if queued or blocked, and -1 if the peer is gone. */
static int flush(struct conn *c) {
  if (together && c->out_len < LITTLE) {
    batch_add(&writes, c->fd, c->out, c->out_len, c);
    return 0;
  }
  while (c->out_off < c->out_len) {
    ssize_t n = send(c->fd, c->out + c->out_off, c->out_len - c->out_off, MSG_NOSIGNAL);
    if (n < 0)
      return errno == EAGAIN ? 0 : -1;
    c->out_off += n;
  }
  free(c->echo);
  c->echo = NULL, c->out = NULL;
  return 1;
}

static void consume(struct conn *c, int n) {
  memmove(c->buf, c->buf + n, c->in - n);
  c->in -= n;
}

/* process handles the requests in buf. It returns 1 for more input, 0 if a response is pending, and -1 to close. */
static int process(struct conn *c) {
  for (;;) {
    if (c->out) {
      int r = flush(c);
      if (r <= 0)
        return r;
    }
    if (c->skip) {
      long n = c->skip < c->in ? c->skip : c->in;
      consume(c, n);
      c->skip -= n;
      if (c->skip)
        return 1;
      reply(c, SMALL);
      continue;
    }
    if (c->in && c->buf[0] == (char)0x82) {
      c->out = c->echo = memcpy(malloc(c->in), c->buf, c->in);
      c->out_len = c->in, c->out_off = c->in = 0;
      continue;
    }
    char *end = memmem(c->buf, c->in, "\r\n\r\n", 4);
    if (!end)
      return c->in == sizeof c->buf ? -1 : 1;
    int head_len = end + 4 - c->buf;
    char *target = memchr(c->buf, ' ', head_len);
    char kind = target ? target[2] : 0;
    if (c->buf[0] != 'G') { /* only requests other than GET have a body */
      *end = 0;
      char *length = strcasestr(c->buf, "\r\ncontent-length:");
      *end = '\r';
      c->skip = length ? atol(length + 17) : 0;
    }
    if (!c->skip && kind == 'v')
      reply_echo(c, head_len);
    else if (!c->skip)
      reply(c, kind == 'm' ? MEDIUM : kind == 'l' ? LARGE : kind == 'j' ? JSON : kind == 'w' ? SWITCH : SMALL);
    consume(c, head_len);
  }
}

static void accept_all(struct conn *l) {
  int fd, one = 1;
  while ((fd = accept4(l->fd, NULL, NULL, SOCK_NONBLOCK)) >= 0) {
    setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &one, sizeof one);
    struct conn *c = malloc(sizeof *c);
    memset(c, 0, offsetof(struct conn, buf));
    c->fd = fd;
    watch(c, EPOLLIN | EPOLLOUT | EPOLLRDHUP | EPOLLET);
  }
  if (errno == EMFILE || errno == ENFILE) { /* a waiting proxy would wrongly look slow */
    perror("origin: accept");
    exit(1);
  }
}

/* echo_datagrams sends a batch of datagrams back to their senders. */
static void echo_datagrams(struct conn *u) {
  enum { MOST = 64 };
  static char bufs[MOST][LITTLE];
  struct sockaddr_in from[MOST];
  struct iovec iov[MOST];
  struct mmsghdr msgs[MOST];
  for (int i = 0; i < MOST; i++) {
    iov[i] = (struct iovec){bufs[i], LITTLE};
    msgs[i].msg_hdr = (struct msghdr){.msg_name = &from[i], .msg_namelen = sizeof *from, .msg_iov = &iov[i], .msg_iovlen = 1};
  }
  int n = recvmmsg(u->fd, msgs, MOST, 0, NULL);
  for (int i = 0; i < n; i++)
    iov[i].iov_len = msgs[i].msg_len;
  if (n > 0)
    sendmmsg(u->fd, msgs, n, 0);
}

static void settle(struct conn *c, int state) {
  if (state < 0) {
    close(c->fd);
    free(c->echo);
    free(c);
  }
}

static void handle(struct conn *c, unsigned events) {
  int state = c->out && (events & EPOLLOUT) ? process(c) : 1;
  while (state >= 0 && !c->out && (events & (EPOLLIN | EPOLLHUP | EPOLLERR))) {
    ssize_t n = recv(c->fd, c->buf + c->in, sizeof c->buf - c->in, 0);
    if (n < 0 && errno == EAGAIN)
      break;
    c->in += n > 0 ? n : 0;
    state = n > 0 ? process(c) : -1;
  }
  settle(c, state);
}

/* handle_all reads from all connections that are only readable, and responds, using one batch for each step. */
static void handle_all(struct epoll_event *ev, int n) {
  for (int i = 0; i < n; i++) {
    struct conn *c = ev[i].data.ptr;
    if (c->listener)
      accept_all(c);
    else if (c->udp)
      echo_datagrams(c);
    else if (c->out || (ev[i].events & (EPOLLRDHUP | EPOLLHUP | EPOLLERR)) || !(ev[i].events & EPOLLIN))
      handle(c, ev[i].events);
    else
      batch_add(&reads, c->fd, c->buf + c->in, sizeof c->buf - c->in, c);
  }
  n = batch_run(&reads);
  for (struct call *r = reads.calls; r < reads.calls + n; r++) {
    struct conn *c = r->of;
    c->in += r->result > 0 ? r->result : 0;
    together = r->result < r->len; /* a short read has drained the socket */
    int state = r->result > 0 ? process(c) : r->result == -EAGAIN ? 1 : -1;
    if (together || state < 0)
      settle(c, state);
    else
      handle(c, EPOLLIN);
    together = 0;
  }
  n = batch_run(&writes);
  for (struct call *w = writes.calls; w < writes.calls + n; w++) {
    struct conn *c = w->of;
    c->out_off = w->result > 0 ? w->result : 0;
    settle(c, process(c));
  }
}

static int listen_on(const char *spec) {
  char host[64];
  const char *colon = strrchr(spec, ':');
  if (!colon || colon - spec >= (int)sizeof host)
    return -1;
  memcpy(host, spec, colon - spec), host[colon - spec] = 0;
  struct sockaddr_in a = {.sin_family = AF_INET, .sin_port = htons(atoi(colon + 1))};
  int fd = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0), one = 1;
  setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &one, sizeof one);
  if (strcmp(host, "*") == 0) { /* all of 127.0.0.0/8, and nothing from outside */
    if (setsockopt(fd, SOL_SOCKET, SO_BINDTODEVICE, "lo", 3))
      return -1;
  } else if (!inet_aton(host, &a.sin_addr)) {
    return -1;
  }
  if (bind(fd, (void *)&a, sizeof a) || listen(fd, 4096))
    return -1;
  struct conn *l = calloc(1, sizeof *l);
  l->fd = fd, l->listener = 1;
  watch(l, EPOLLIN);
  if (!a.sin_addr.s_addr)
    return 0;
  struct conn *u = calloc(1, sizeof *u);
  u->fd = socket(AF_INET, SOCK_DGRAM | SOCK_NONBLOCK, 0), u->udp = 1;
  watch(u, EPOLLIN);
  return bind(u->fd, (void *)&a, sizeof a);
}

/* fill_json writes size bytes of JSON records that compress about as well as a typical API response. */
static void fill_json(char *out, int size) {
  static const char *const words[] = {"open", "closed", "pending", "archived", "north", "south", "basic", "premium"};
  int n = sprintf(out, "[");
  while (size - n > 256) {
    int id = rand() % 100000;
    n += sprintf(out + n, "{\"id\":%d,\"key\":\"%08x%08x\",\"state\":\"%s\",\"plan\":\"%s\",\"price\":%d.%02d,\"url\":\"/items/%d\"},", id, rand(),
                 rand(), words[rand() % 4], words[4 + rand() % 4], rand() % 1000, rand() % 100, id);
  }
  memset(out + n - 1, ' ', size - n);
  out[size - 1] = ']';
}

int main(int argc, char **argv) {
  for (int k = 0; k < KINDS; k++) {
    answer[k] = malloc(size[k] + 512);
    int head = sprintf(answer[k],
                       "HTTP/1.1 200 OK\r\nServer: origin\r\nDate: Sun, 22 Nov 2026 12:00:00 GMT\r\n"
                       "Content-Type: %s\r\nCache-Control: no-cache\r\nContent-Length: %d\r\n\r\n",
                       k == JSON ? "application/json" : "text/plain; charset=utf-8", size[k]);
    memset(answer[k] + head, 'x', size[k]);
    if (k == JSON)
      fill_json(answer[k] + head, size[k]);
    answer_len[k] = head + size[k];
  }
  answer_len[SWITCH] = sprintf(answer[SWITCH], "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n"
                                               "Sec-WebSocket-Accept: s3pPLMBiTxaQ9kYGzzhZRbK+xOo=\r\n\r\n");
  ep = epoll_create1(0);
  for (int i = 1; i < argc; i++)
    if (listen_on(argv[i])) {
      perror(argv[i]);
      return 1;
    }
  struct epoll_event ev[BATCH];
  for (;;)
    handle_all(ev, epoll_wait(ep, ev, BATCH, -1));
}

/*
 * wire is the load generator's cleartext or TLS connection to a proxy on loopback. It connects in blocking mode and then
 * becomes non-blocking. TLS runs on memory buffers, so that its I/O can be batched with that of other connections.
 * TLS requires the OpenSSL headers and -DWITH_TLS; otherwise opening a TLS connection reports an error.
 */
#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>
#ifdef WITH_TLS
#include <openssl/ssl.h>
#else
typedef void SSL;
#endif

struct wire {
  int fd;
  SSL *ssl; /* NULL for cleartext */
};

#ifdef WITH_TLS
static SSL_CTX *tls_context(void) {
  static const unsigned char alpn[] = "\x08http/1.1";
  SSL_CTX *ctx = SSL_CTX_new(TLS_client_method());
  SSL_CTX_set_verify(ctx, SSL_VERIFY_NONE, NULL);
  SSL_CTX_set_min_proto_version(ctx, TLS1_3_VERSION);
  SSL_CTX_set_ciphersuites(ctx, "TLS_AES_128_GCM_SHA256"); /* the same cipher for every peer */
  SSL_CTX_set_alpn_protos(ctx, alpn, sizeof alpn - 1);
  SSL_CTX_set_read_ahead(ctx, 1); /* read a whole record with one call */
  return ctx;
}

static void tls_connect(struct wire *w) {
  static SSL_CTX *ctx;
  if (!ctx)
    ctx = tls_context();
  w->ssl = SSL_new(ctx);
  SSL_set_fd(w->ssl, w->fd);
  SSL_set_tlsext_host_name(w->ssl, "localhost");
  if (SSL_connect(w->ssl) != 1) {
    fprintf(stderr, "load: the TLS handshake did not succeed\n");
    exit(1);
  }
  SSL_set_bio(w->ssl, BIO_new(BIO_s_mem()), BIO_new(BIO_s_mem()));
}

static void tls_free(SSL *ssl) { SSL_free(ssl); }

/* tls_seal encrypts size bytes. The records stay in *out until the next call. */
static int tls_seal(SSL *ssl, const char *buf, int size, const char **out) {
  BIO *records = SSL_get_wbio(ssl);
  BIO_reset(records);
  SSL_write(ssl, buf, size);
  return BIO_get_mem_data(records, out);
}

/* tls_put feeds received bytes to TLS. */
static void tls_put(SSL *ssl, const char *buf, int size) { BIO_write(SSL_get_rbio(ssl), buf, size); }

/* tls_take returns decrypted bytes, 0 if there are none yet, or -1 if the connection is unusable. */
static int tls_take(SSL *ssl, char *buf, int size) {
  int n = SSL_read(ssl, buf, size);
  return n > 0 ? n : SSL_get_error(ssl, n) == SSL_ERROR_WANT_READ ? 0 : -1;
}
#else
static void tls_connect(struct wire *w) {
  (void)w;
  fprintf(stderr, "load: built without OpenSSL\n");
  exit(1);
}
static void tls_free(SSL *ssl) { (void)ssl; }
static int tls_seal(SSL *ssl, const char *buf, int size, const char **out) { return (void)ssl, (void)buf, (void)size, (void)out, -1; }
static void tls_put(SSL *ssl, const char *buf, int size) { (void)ssl, (void)buf, (void)size; }
static int tls_take(SSL *ssl, char *buf, int size) { return (void)ssl, (void)buf, (void)size, -1; }
#endif

/* wire_open connects a socket of the given type, SOCK_STREAM or SOCK_DGRAM. */
static int wire_open(struct wire *w, int port, int tls, int type) {
  struct sockaddr_in a = {.sin_family = AF_INET, .sin_port = htons(port), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
  int one = 1;
  w->ssl = NULL;
  w->fd = socket(AF_INET, type, 0);
  if (w->fd < 0 || connect(w->fd, (void *)&a, sizeof a))
    return -1;
  setsockopt(w->fd, IPPROTO_TCP, TCP_NODELAY, &one, sizeof one);
  if (tls)
    tls_connect(w);
  return fcntl(w->fd, F_SETFL, O_NONBLOCK);
}

static void wire_close(struct wire *w) {
  if (w->ssl)
    tls_free(w->ssl);
  close(w->fd);
}

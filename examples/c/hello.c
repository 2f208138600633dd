/*
 * Writes a key over a REQ socket of libzmq, and authenticates with the first entry of RAFTMQ_SECRET.
 *
 *     cc hello.c -lzmq -o hello && ./hello [ENDPOINT]
 *
 * A real program would use a msgpack library. See "Authentication" in docs/protocol.md.
 */
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <zmq.h>

/* {id: 1, op: "put", key: "greeting", value: "hello from C"} */
static const char REQUEST[] = "\x84" "\xa2" "id" "\x01" "\xa2" "op" "\xa3" "put"
                              "\xa3" "key" "\xa8" "greeting" "\xa5" "value" "\xac" "hello from C";
/* A successful reply continues like this after the byte that starts its map: id: 1, ok: true */
static const char SUCCESS[] = "\xa2" "id" "\x01" "\xa2" "ok" "\xc3";

static void fail(const char *message) {
  fprintf(stderr, "%s\n", message);
  exit(1);
}

/* An entry is a secret key. That of a role is followed by the cluster's public key. */
static void authenticate(void *socket, const char *secret) {
  char entry[130] = "", secret_key[41], public_key[41];
  uint8_t keys[64];
  sscanf(secret, " %129[^, \t\r\n]", entry);
  if (strcmp(entry, "none") == 0) return;
  size_t digits = strlen(entry);
  if ((digits != 64 && digits != 128) || strspn(entry, "0123456789abcdefABCDEF") != digits)
    fail("RAFTMQ_SECRET is malformed; use the output of `raftmq secret`, or none");
  for (size_t i = 0; i < digits / 2; i++) sscanf(entry + 2 * i, "%2hhx", &keys[i]);

  zmq_z85_encode(secret_key, keys, 32);
  if (zmq_curve_public(public_key, secret_key) != 0) fail("this libzmq was built without CURVE");
  zmq_setsockopt(socket, ZMQ_CURVE_SECRETKEY, secret_key, 41);
  zmq_setsockopt(socket, ZMQ_CURVE_PUBLICKEY, public_key, 41);
  if (digits == 128) zmq_setsockopt(socket, ZMQ_CURVE_SERVERKEY, keys + 32, 32);
  else zmq_setsockopt(socket, ZMQ_CURVE_SERVERKEY, public_key, 41);
}

int main(int argc, char **argv) {
  const char *endpoint = argc > 1 ? argv[1] : "tcp://127.0.0.1:7201";
  const char *secret = getenv("RAFTMQ_SECRET");
  /* A node replies within 5 s by default, if only with a TIMEOUT error. */
  const int timeout_ms = 7000, linger_ms = 0;
  void *context = zmq_ctx_new();
  void *socket = zmq_socket(context, ZMQ_REQ);
  zmq_setsockopt(socket, ZMQ_RCVTIMEO, &timeout_ms, sizeof timeout_ms);
  zmq_setsockopt(socket, ZMQ_LINGER, &linger_ms, sizeof linger_ms);
  if (secret != NULL) authenticate(socket, secret);
  if (zmq_connect(socket, endpoint) != 0) fail("an endpoint has the form tcp://HOST:PORT");

  char reply[1024] = "";
  zmq_send(socket, REQUEST, sizeof REQUEST - 1, 0);
  int size = zmq_recv(socket, reply, sizeof reply - 1, 0);
  if (size < 0) fail("no reply; is the node running, and does RAFTMQ_SECRET match its secret?");
  if (memcmp(reply + 1, SUCCESS, sizeof SUCCESS - 1) != 0) {
    /* The code and the message are readable without a decoder. */
    for (int i = 0; i < size && i < (int)sizeof reply - 1; i++)
      if (reply[i] < ' ' || reply[i] > '~') reply[i] = ' ';
    fail(reply);
  }
  puts("wrote greeting");
  zmq_close(socket);
  zmq_ctx_term(context);
  return 0;
}

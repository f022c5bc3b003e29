/*
 * backend_internal.h - the private functions with which a backend receives requests, waits, and accepts clients.
 *
 * A *backend* is a process that serves clients. Its handling of sockets, timeouts and TLS is the same for all
 * protocols, which see only the buffers of backend/client.h. So these functions are kept out of that header. Bytes
 * *ahead* have arrived while the input buffer was in use, and wait in a second buffer.
 */
#ifndef BACKEND_INTERNAL_H
#define BACKEND_INTERNAL_H

#include "backend/counters.h"
#include "backend/ops.h"
#include "backend/own_port.h"
#include "backend/work.h"

struct Arrival;

/* ---- serve/first_bytes.c */
/* What clients may speak: backend_listeners(). */
extern const Protocol *const *backend_protocols;

/* ---- client_io.c: bytes in. CLOSED: the client is gone or too slow. */
KV_CHECK Status client_receive(Client *c);
/* The same without waiting. REQUIRES that the connection is readable, or client_has_ahead(). */
KV_CHECK Status client_receive_now(Client *c);
/* The socket's timeout for sending. After it, client_send() also receives while it waits. */
#define CLIENT_SEND_MS 10
/* Wait until the WAL writer has sent the answer that was left to it. The client may send all before it reads. */
KV_CHECK Status client_await_answer(Client *c);
/* How long one wait for the client's bytes may last. */
int client_receive_ms(void);
/*
 * Requests that come while Client.in is in use are kept apart, up to a limit; client_receive() takes them later.
 * client_receive_ahead() REQUIRES that the connection is readable. CLOSED: the client has ended it. With
 * serves_rest, that is no failure while there are requests left.
 */
bool client_has_ahead(const Client *c);
bool client_may_receive_ahead(const Client *c);
KV_CHECK Status client_receive_ahead(Client *c, bool serves_rest);

/* Move what is not handled to the front of Client.in. Move the next piece of Client.ahead there. */
void client_drop_handled(Client *c);
KV_CHECK Status client_take_ahead(Client *c);

/* How long a request or an answer of this size may take. */
uint64_t client_allowed_ms(uint64_t bytes);
/* Logs that my_client reads nothing while its user exceeds user_memory. Returns CLOSED. */
KV_CHECK Status client_close_for_memory(void);
/* Its socket has been full for full_ns, in which `bytes` have moved, but none for stalled_ns. CLOSED: too slow. */
KV_CHECK Status client_check_reader(const Client *c, const WorkQueued *memory, uint64_t stalled_ns,
									uint64_t full_ns, uint64_t bytes);

/* ---- idle_memory.c */
/* Call it before a wait. Returns when to call it again, of clock_mono_ns(); UINT64_MAX: before the next wait. */
uint64_t idle_memory_tend(void);

/* ---- sleep.c */
/*
 * Sleep until a parked client or a subscriber has to run again, and set PooledState.woken. What a parked client sends
 * meanwhile is kept for later. CLOSED.
 */
KV_CHECK Status client_sleep_parked(Client *c);

/* ---- encrypt.c */
/* The client's first bytes are TLS: do the handshake. BAD_SETTING: it cannot be done here, and nothing was sent. */
KV_CHECK Status client_encrypt(Client *c);
/* The same in steps, after the whole hello has come. TIMEOUT: until_ns has passed, so call the second one again. */
KV_CHECK Status client_begin_tls(Client *c);
KV_CHECK Status client_continue_tls(Client *c, uint64_t until_ns);
/* May it speak this protocol so? TLS_NEEDED, BAD_REQUEST: another protocol was agreed on. */
KV_CHECK Status client_encrypted_enough(const Client *c, const Protocol *p);

/* ---- spare.c */
/* The settings were changed: take the new ones. False: they were not. */
bool reload_if_asked(void);
/*
 * Wait for the next client. False: this process has had enough, or the server needs it no more.
 */
bool next_client(struct Arrival *m);

#endif

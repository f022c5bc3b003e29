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
/* The protocols that clients may speak, ending with NULL. backend_listeners() sets this list. */
extern const Protocol *const *backend_protocols;

/*
 * ---- client_io.c. client_receive() waits for more bytes, and appends them to Client.in. It returns CLOSED if the
 * client has gone or is too slow.
 */
KV_CHECK Status client_receive(Client *c);
/* Like client_receive(), but does not wait. REQUIRES that the connection is readable, or client_has_ahead(). */
KV_CHECK Status client_receive_now(Client *c);
/* The socket's timeout for sending. After it, client_send() also receives while it waits. */
#define CLIENT_SEND_MS 10
/*
 * Waits until the WAL writer has sent the answer that was left to it. Requests are received meanwhile, because the
 * client may send all of them before it reads.
 */
KV_CHECK Status client_await_answer(Client *c);
/* Returns how long one wait for the client's bytes may last, in ms. */
int client_receive_ms(void);
/*
 * Requests that arrive while Client.in is in use are kept in Client.receiving.ahead, up to a limit, and
 * client_receive() takes them later. client_receive_ahead() REQUIRES that the connection is readable. It returns CLOSED
 * if the client has ended the connection, unless serves_rest is set and requests are left.
 */
bool client_may_receive_ahead(const Client *c);
KV_CHECK Status client_receive_ahead(Client *c, bool serves_rest);

/*
 * The first moves the unhandled bytes to the front of Client.in. The second appends the next piece of
 * Client.receiving.ahead.
 */
void client_drop_handled(Client *c);
KV_CHECK Status client_take_ahead(Client *c);

/* Returns how many ms a request or an answer of this size may take. */
uint64_t client_allowed_ms(uint64_t bytes);
/* Logs that my_client reads nothing while its user exceeds user_memory. Returns CLOSED. */
KV_CHECK Status client_close_for_memory(void);
/*
 * Checks a client whose socket has been full for full_ns. In that time `bytes` have moved, but none in the last
 * stalled_ns. Returns CLOSED if the client reads too slowly, or stalls while its user exceeds user_memory.
 */
KV_CHECK Status client_check_reader(const Client *c, const WorkQueued *memory, uint64_t stalled_ns,
									uint64_t full_ns, uint64_t bytes);

/* ---- idle_memory.c */
/*
 * Returns freed memory to the system once large commands have paused. Call this before each wait. The result is the
 * clock_mono_ns() time of the next call, or UINT64_MAX if the next wait is early enough.
 */
uint64_t idle_memory_tend(void);

/* ---- sleep.c */
/*
 * Sleeps until a parked client or a subscriber has to run again, and sets PooledState.woken. What a parked client sends
 * meanwhile is kept for later. Returns CLOSED if a parked client has gone.
 */
KV_CHECK Status client_sleep_parked(Client *c);

/* ---- encrypt.c */
/*
 * Does the TLS handshake with a client whose first bytes are TLS. Returns BAD_SETTING, without having sent anything, if
 * this server accepts no such connection.
 */
KV_CHECK Status client_encrypt(Client *c);
/*
 * The steps of client_encrypt(), for use after the whole hello has arrived. client_continue_tls() returns TIMEOUT when
 * until_ns has passed, and can then be called again.
 */
KV_CHECK Status client_begin_tls(Client *c);
KV_CHECK Status client_continue_tls(Client *c, uint64_t until_ns);
/*
 * Checks that the client may speak protocol `p` on this connection. Returns TLS_NEEDED if it lacks encryption or a
 * certificate, and BAD_REQUEST if the handshake has agreed on another protocol.
 */
KV_CHECK Status client_encrypted_enough(const Client *c, const Protocol *p);

/* ---- spare.c */
/* Loads the settings again if a reload was requested, and then returns true. */
bool reload_if_asked(void);
/*
 * Waits for the next client, and describes it in *m. Returns false if this process should exit, because it has served
 * too many clients, has grown too large, or is no longer needed.
 */
bool next_client(struct Arrival *m);

#endif

/*
 * sleep.h - a backend sleeps for its client until something changes. storage/wait.h says what it waits for.
 *
 * Blocking pops, locks and subscriptions wait for other clients' writes, perhaps for hours. Meanwhile the process has
 * to notice a disconnection, a shutdown or the loss of the leader. How to wait depends on what else it has to serve:
 * - A request of Redis or HTTP may share its process with other clients. So it *parks* with PARK_CHANGE: it returns,
 *   and is run again later (backend/park.h).
 * - Inside a request that has its backend to itself (a lock, a stream of pages): call client_sleep() in a loop.
 * - Between requests (subscriptions, invalidations): set Client.subscribed and Client.due_ns, and return. The backend
 *   then sleeps until a request comes, an awaited change happens, the node's role changes or due_ns passes, and calls
 *   Protocol.put_due().
 */
#ifndef BACKEND_SLEEP_H
#define BACKEND_SLEEP_H

#include "backend/client.h"
#include "storage/wait.h"

typedef struct ClientSleep {
	uint64_t deadline_ns; /* as in WaitSleep */
	Lsn position;
	const Conn *other; /* a relay, for example: WOKEN_OTHER when it has bytes */
	/*
	 * End with WOKEN_CLIENT when the client has sent more than the bytes in Client.in; the caller checks those itself.
	 * Otherwise such bytes are kept for later. Client.in does not move in either case.
	 */
	bool until_input;
	bool needs_leader; /* fail with NOT_LEADER once client_check_leader() does */
} ClientSleep;

/*
 * End the open read, send Client.out, and sleep. *woken: WOKEN_* bits, never 0 and never WOKEN_SIGNAL. Gathered writes
 * must have been committed and answered before. The time asleep counts neither as idle nor as latency.
 * CLOSED: the client has gone, or does not read. SHUTTING_DOWN: the server stops; answer so. NOT_LEADER: see above.
 */
KV_CHECK Status client_sleep(Client *c, const ClientSleep *how, unsigned *woken);

/*
 * For a protocol with many calls under way: send Client.out, sleep once, and take what the client has sent. `how` names
 * no client. A stop of the server is no failure here. With `receives` the bytes join Client.in, which may move;
 * otherwise they are kept for later. CLOSED.
 */
KV_CHECK Status client_await(Client *c, const WaitSleep *how, bool receives, unsigned *woken);

/*
 * NOT_LEADER: this node has had no leader for three election timeouts, or it is behind (rule C8). So its waiters may
 * miss changes.
 */
KV_CHECK Status client_check_leader(void);
bool client_is_cut_off(uint64_t now_ns);
/* May a request wait any longer? SHUTTING_DOWN, or as client_check_leader(). */
KV_CHECK Status client_check_wait(bool needs_leader);

#endif

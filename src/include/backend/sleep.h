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
	/* When the sleep ends at the latest, as in WaitSleep. */
	uint64_t deadline_ns;
	Lsn position;
	/* Another connection, such as a relay, whose bytes end the sleep with WOKEN_OTHER. */
	const Conn *other;
	/*
	 * End with WOKEN_CLIENT when the client has sent more than the bytes in Client.in; the caller checks those itself.
	 * Otherwise such bytes are kept for later. Client.in does not move in either case.
	 */
	bool until_input;
	/* If this is set, the sleep fails with NOT_LEADER as soon as client_check_leader() does. */
	bool needs_leader;
} ClientSleep;

/*
 * Ends the open read, sends Client.out, and sleeps. *woken gets WOKEN_* bits, never 0 and never WOKEN_SIGNAL. The time
 * asleep counts neither as idle nor as latency. Waiting writes must have been committed and answered before.
 *
 * Returns CLOSED if the client has gone or does not read, and SHUTTING_DOWN if the server stops, which the caller
 * reports to the client. With how->needs_leader, it fails as client_check_leader() does.
 */
KV_CHECK Status client_sleep(Client *c, const ClientSleep *how, unsigned *woken);

/*
 * Sends Client.out, sleeps once, and takes what the client has sent. This is for a protocol with many calls under way.
 * `how` names no client, and a stop of the server is no failure here. With `receives`, new bytes are added to
 * Client.in, which may move. Otherwise they are kept for later. Returns CLOSED if the client has gone.
 */
KV_CHECK Status client_await(Client *c, const WaitSleep *how, bool receives, unsigned *woken);

/*
 * Returns NOT_LEADER if this node has had no leader for three election timeouts, or is behind (rule C8). Its waiting
 * clients might then miss changes.
 */
KV_CHECK Status client_check_leader(void);
bool client_is_cut_off(uint64_t now_ns);
/*
 * Checks whether a request may keep waiting. Returns SHUTTING_DOWN if the server stops, or if this process has to
 * retire (child_retire). With needs_leader, it also fails as client_check_leader() does.
 */
KV_CHECK Status client_check_wait(bool needs_leader);

#endif

/*
 * backend.h - one client, one process.
 *
 * A child attaches its slot and calls backend_main(). It gets its first client from the postmaster, which forks after
 * accept(), or waits for one itself, at the listening sockets; when a client has left it waits for the next.
 */
#ifndef BACKEND_BACKEND_H
#define BACKEND_BACKEND_H

#include <stdbool.h>
#include <stddef.h>

#include "backend/client.h"
#include "common/status.h"

/* Shared counters of all backends; postmaster, before fork. `slots`: procslot_count(). */
size_t backend_shmem_size(int slots);
void backend_shmem_init(void *mem, int slots);

/*
 * Serve the client on this blocking socket until it leaves, the postmaster asks us to (SIGTERM: finish what is
 * being answered, say SHUTTING_DOWN, go) or the connection fails. Installs its own signal handlers. Exit code 0.
 * client_fd -1: wait for one. reserved: this slot is one of reserved_connections:
 * only clients that ask for an admin slot in HELLO are served, and health checks; the process ends with its client.
 */
#define BACKEND_SPARE_TITLE "spare" /* what ps shows while it waits */
_Noreturn void backend_main(int client_fd, bool reserved);

/* Postmaster, before it forks: what clients may speak, and where backends get their next ones. */
void backend_listeners(const Protocol *const *protocols, const int *fds, int n);
/* Are so few backends waiting that more should be started? (spare_backends is how many are wanted.) */
static inline bool
backend_few_wait(int waiting, int wanted)
{
	return wanted > 0 && waiting <= wanted / 2;
}

/*
 * Give a new connection to a pool backend, and close it here. NOT_FOUND: its first bytes say that it needs a backend of
 * its own, or there is no pool. Else as pool_give().
 */
KV_CHECK Status backend_pass_to_pool(int fd);
/*
 * Runs the event loop of a gateway, which accepts clients from these listening sockets, until it is told to stop. Call
 * gateway_follow() first (backend/gateway.h).
 */
KV_CHECK Status gateway_serve(const int *listeners, int n);

typedef enum RefusalStep {
	REFUSAL_WAITS, /* the client has sent nothing yet, so nothing was sent */
	REFUSAL_SENT,
	REFUSAL_RESETS /* nothing is to be sent: close the socket unread, or hold it while the node starts */
} RefusalStep;

/* Tell a client without blocking why it is not served, in its own protocol. Called by the postmaster. */
RefusalStep backend_refuse(int client_fd, Status code, const char *text);

#endif

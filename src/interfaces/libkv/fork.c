/*
 * fork.c - lets a child process use a handle that it has inherited.
 *
 * After fork(), both processes have the same socket, session and serial numbers. The server would take the second of
 * two writes for a copy of the first, and acknowledge it without storing it. Either process could also read the other's
 * answers. So a handle remembers its process. At its first use in another one, it gives up all that belongs to the
 * parent, without sending a byte, and then connects like a new handle.
 *
 * Runs in the client's threads.
 */
#include "lease.h"
#include "port/child.h"
#include "port/clock.h"
#include "port/tls.h"
#include "route.h"

#define ADOPTION_NAP_US 100

bool
handle_is_inherited(const kv_client *c)
{
	return c->process != child_self();
}

/*
 * Drop the buffers of a handle on which a thread of the parent was in a call. They may be half changed, so they cannot
 * even be freed.
 */
static void
abandon_buffers(kv_client *c)
{
	c->in = c->out = (Buf){ 0 };
	c->router = NULL;
	c->aside = NULL;
	c->fd = -1;
	c->conn = (Conn) CONN_NONE;
}

static void
leave_to_parent(kv_client *c)
{
	if (pthread_mutex_trylock(&c->lock) != 0)
		abandon_buffers(c);
	/* The threads that may hold the locks do not exist in this process. Without attributes, this cannot fail. */
	(void) pthread_mutex_init(&c->lock, NULL);
	(void) pthread_mutex_init(&c->lease_lock, NULL);
	if (c->fd >= 0)
		tls_omit_goodbye(&c->conn);
	io_close(c);
	buf_clear(&c->out);
	c->out_sent = 0;
	c->pending_count = c->pending_stamped = 0;
	c->refused = false;
	c->session = 0;
	c->answerer = NULL;
	c->asking = NULL;
	route_free(c);
	kv_close(c->aside);
	c->aside = NULL;
	lease_table_drop_keepers(c, keeper_free_inherited);
	for (LockWaiter *w = c->waiters; w != NULL; w = w->next)
		w->busy = false;
}

void
handle_adopt(kv_client *c)
{
	const pid_t self = child_self();
	pid_t seen;

	/* While one thread of the child does the work, the field is negative, and the others wait. */
	while ((seen = c->process) != self) {
		if (seen != -self && atomic_compare_exchange_strong(&c->process, &seen, -self)) {
			leave_to_parent(c);
			c->process = self;
		} else {
			clock_nap_us(ADOPTION_NAP_US);
		}
	}
}

void
handle_lock(kv_client *c)
{
	handle_adopt(c);
	pthread_mutex_lock(&c->lock);
}

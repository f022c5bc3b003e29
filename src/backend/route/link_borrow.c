/*
 * link_borrow.c - finds worker processes for the requests that may sleep or take long (link.h). Runs in a pool
 * backend.
 *
 * Such a request would stall all clients of the pool backend's event loop. So the pool backend *borrows* an ordinary
 * backend, and sends it the request as a message (a *frame*) on a local socket.
 *
 * A borrowed backend runs one frame at a time, of any client, and is given back when it has been idle for a while.
 * Processes are costly, so a burst of short requests queues for FEW_BACKENDS of them. One that is busy with a long
 * request does not count toward that limit. When max_backends are in use, the oldest requests of the node are served
 * first, whichever pool backend has them. A node that is short of memory borrows fewer, so its requests wait.
 */
#include "link.h"

#include "backend/node_memory.h"
#include "common/config.h"
#include "ipc/childsig.h"
#include "port/clock.h"
#include "storage/wait.h"

/* The most backends that all pool backends together borrow for short requests. */
#define FEW_BACKENDS 32
/* Each pool backend may borrow this many for short requests, even if its share of FEW_BACKENDS is smaller. */
#define FEW_MIN 4
#define LONG_NS (500 * MS_NS)
#define IDLE_NS (1000 * MS_NS)
/* With max_backends in use, a request is refused if none has become free for this time. */
#define REFUSE_NS (1000 * MS_NS)
/*
 * A request leaves a free backend to a request of another pool backend that is older by at least this time. The margin
 * is needed because moving a backend between pool backends takes time.
 */
#define OLDER_NS (100 * MS_NS)
#define LOOK_NS (20 * MS_NS)

static struct {
	/* The exchanges that wait for a borrowed backend. */
	ListNode queue;
	ListNode links;
} borrowed = { { &borrowed.queue, &borrowed.queue }, { &borrowed.links, &borrowed.links } };

typedef struct Census {
	int all, starting, quick;
} Census;

void
borrow_enqueue(Exchange *x)
{
	list_node_append(&borrowed.queue, &x->waits);
}

static bool
is_stopping(void)
{
	return child_stop || child_retire;
}

/* Does the user already occupy half of this pool backend's share of max_backends? That is the most a user may have. */
static bool
has_used_share(uint64_t user, const Census *n)
{
	int64_t share = (config.max_backends / pool_backends_most() + 1) / 2;

	if (user == 0 || n->all < share || share == 0)
		return false;
	for (ListNode *at = borrowed.links.next; at != &borrowed.links; at = at->next) {
		const Exchange *x = first_exchange(&OWNER_OF(at, NodeLink, all)->sent);

		share -= x != NULL && x->user == user;
	}
	return share <= 0;
}

static Census
review_links(uint64_t now_ns)
{
	bool keeps = !list_node_is_alone(&borrowed.queue) || !is_stopping();
	Census n = { 0 };

	for (ListNode *at = borrowed.links.next, *next; at != &borrowed.links; at = next) {
		NodeLink *l = OWNER_OF(at, NodeLink, all);
		const Exchange *x = first_exchange(&l->sent);
		bool idle = x == NULL && l->stage == LINK_READY;

		next = at->next;
		if (l->stage > LINK_READY || (x == NULL && (!keeps || l->half_closed)) ||
			(idle && now_ns >= l->used_ns + IDLE_NS) ||
			(idle && now_ns >= l->used_ns + LOOK_NS && list_node_is_alone(&borrowed.queue) &&
			 pool_free_backends() <= 0)) {
			node_link_free(l);
			continue;
		}
		n.all++;
		n.starting += l->stage != LINK_READY;
		n.quick += x == NULL || (now_ns < x->sent_ns + LONG_NS && !node_link_is_ahead_of_client(l));
	}
	return n;
}

/* Returns the first idle link from *at on, or NULL. The fixed order keeps a few backends warm, and the others idle. */
static NodeLink *
next_idle(ListNode **at)
{
	for (; *at != &borrowed.links; *at = (*at)->next) {
		NodeLink *l = OWNER_OF(*at, NodeLink, all);

		if (l->stage == LINK_READY && list_node_is_alone(&l->sent))
			return l;
	}
	return NULL;
}

/* Starts to borrow one more backend. Returns false if there is no process, descriptor or memory for it. */
static bool
borrow_another(Census *n, uint64_t now_ns)
{
	NodeLink *l =
		is_stopping() || pool_free_backends() <= n->starting ? NULL : node_link_new(&borrowed.links, now_ns);
	int fd;

	if (l == NULL)
		return false;
	if (pool_call_backend(&(Arrival){ .kind = ARRIVAL_BORROWER, .socket = -1 }, &fd) != ST_OK) {
		node_link_free(l);
		return false;
	}
	l->local = true;
	l->stage = LINK_SAYS_HELLO;
	node_link_use(l, fd);
	*n = (Census){ n->all + 1, n->starting + 1, n->quick + 1 };
	return true;
}

/* Would older requests of other pool backends find too few free backends, if this process took `taken` more? */
static bool
others_come_first(const Exchange *x, int taken)
{
	int lacking = is_stopping() ? 0 : pool_others_lacking(x->began_ns - OLDER_NS);

	return lacking > 0 && lacking > pool_free_backends() - taken;
}

static bool
has_waited_in_vain(const Exchange *x, uint64_t now_ns)
{
	return is_stopping() || (now_ns >= x->began_ns + REFUSE_NS && now_ns >= pool_last_lent_ns() + REFUSE_NS);
}

/*
 * Should requests wait for the backends that are borrowed already? Long requests and slow readers may keep theirs for
 * any time. So a node that is short of memory still adds one whenever its queue has stood still for a while.
 */
static bool
has_enough(const Census *n, uint64_t now_ns)
{
	int pools = pool_backends_most();

	if (n->all == 0 || is_stopping())
		return false;
	if (n->quick >= FEW_BACKENDS / pools && n->quick >= FEW_MIN)
		return true;
	return (n->quick > 0 || now_ns < atomic_load(&my_pool->lent_ns) + LONG_NS * (uint64_t) pools) &&
		   !node_memory_has_room_for_commands((n->all + 1) * pools);
}

/*
 * Gives the queued exchanges to idle backends, and borrows more as needed. Returns when the oldest request began that
 * still lacks a backend, or 0 if there is none.
 */
static uint64_t
serve_queue(Census *n, uint64_t now_ns)
{
	int coming = is_stopping() ? 0 : n->starting;
	ListNode *idle = borrowed.links.next;
	uint64_t over_share = 0, lacks_since_ns = 0;

	for (ListNode *at = borrowed.queue.next, *next; at != &borrowed.queue; at = next) {
		Exchange *x = OWNER_OF(at, Exchange, waits);
		NodeLink *l = next_idle(&idle);

		next = at->next;
		if (x->user != 0 && (x->user == over_share || has_used_share(x->user, n))) {
			over_share = x->user;
			continue;
		}
		if (l != NULL && others_come_first(x, 0)) {
			node_link_free(l);
			return x->began_ns;
		}
		if (l != NULL) {
			pool_count(&my_pool->left[x->reason], 1);
			atomic_store(&my_pool->lent_ns, now_ns);
			node_link_carry(l, x, now_ns);
			continue;
		}
		if (coming == 0 && has_enough(n, now_ns))
			break;
		lacks_since_ns = lacks_since_ns != 0 ? lacks_since_ns : x->began_ns;
		if (coming > 0) {
			coming--;
		} else if (others_come_first(x, n->starting + 1) || !borrow_another(n, now_ns)) {
			if (!has_waited_in_vain(x, now_ns))
				break;
			exchange_end(x, EXCHANGE_NO_BACKEND);
		}
	}
	return list_node_is_alone(&borrowed.queue) ? 0 : lacks_since_ns;
}

static void
pass_on_end_of_input(NodeLink *l)
{
	const Exchange *x = first_exchange(&l->sent);

	if (x == NULL || !x->is_abandoned || l->half_closed || l->out.bytes.len > 0)
		return;
	l->half_closed = true;
	tunnel_end_output(l->conn.fd);
}

uint64_t
borrow_tend(uint64_t now_ns)
{
	uint64_t due_ns = WAIT_FOREVER;
	Census n;

	if (list_node_is_alone(&borrowed.links) && list_node_is_alone(&borrowed.queue) &&
		atomic_load(&my_pool->lacks_since_ns) == 0)
		return due_ns;
	n = review_links(now_ns);
	atomic_store(&my_pool->lacks_since_ns, serve_queue(&n, now_ns));
	for (ListNode *at = borrowed.links.next; at != &borrowed.links; at = at->next) {
		NodeLink *l = OWNER_OF(at, NodeLink, all);

		node_link_send(l);
		pass_on_end_of_input(l);
		if (l->stage != LINK_READY || (list_node_is_alone(&l->sent) && now_ns < l->used_ns + LOOK_NS))
			due_ns = now_ns + LOOK_NS;
	}
	return list_node_is_alone(&borrowed.queue) ? due_ns : now_ns + LOOK_NS;
}

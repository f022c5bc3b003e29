/*
 * waiters.c - all waiters of one process (waiters.h). A backend.
 *
 * One process may serve many clients that wait for keys to change, the *waiters*. It sends their keys and ranges
 * (*interests*) to the notifier process in messages, through one queue.
 *
 * The notifier matches the log against them, and reports *hits*. A waiter may skip the log that had no hit. Each waiter
 * also keeps its interests itself, so that they can be sent again if the notifier restarts. Sending does not block: if
 * the queue is full, messages wait in private memory. The notifier may miss changes meanwhile. So such a waiter skips
 * no log, and is woken to check its keys once its messages have left.
 */
#include "waiters.h"

#include "common/integer.h"
#include "common/kv_assert.h"
#include "common/process_local.h"
#include "ipc/procslot.h"
#include "storage/kvstore.h"

/*
 * If the unsent messages exceed twice the number that it took to send all interests by this much, they are dropped, and
 * all interests are sent again.
 */
#define UNSENT_MESSAGES_MAX (UINT64_C(2) * WAIT_INTERESTS_MAX)

typedef struct Waiters {
	uint32_t count;
	uint32_t words; /* The number of words of wake_bits_word() that have been in use. */
	/* The WaitShared.epoch of the notifier that has the interests. */
	uint32_t epoch;
	Lsn seen; /* All hits below this position have reached their waiters. */

	Buf unsent; /* The messages that wait for room, from unsent_at on. */
	size_t unsent_at;
	/* The serial numbers of the newest message, and of the newest one that was sent. */
	uint64_t kept, sent;
	uint64_t retold; /* How many messages it last took to send all interests. */
	bool tell_again;

	/* The remaining fields are used only in a pool backend. */
	int (*seat_of_client)(void);
	uint32_t spare_wake_bit, role_changes;
	bool any_woken;
	/* No notifier runs, so messages are dropped. Other processes and this one can still wake a waiter. */
	bool lacks_notifier;
} Waiters;

static CLIENT_STATE PROCESS_LOCAL Waiters all;
static PROCESS_LOCAL Waiter *by_wake_bit[WAKE_BITS];
static PROCESS_LOCAL uint64_t woken_bits[WAKE_BITS / 64];

static WaitSlot *
own_slot(void)
{
	return &wait_shared->slots[my_slot_no];
}

static Waiter *
find(uint32_t number)
{
	Waiter *w = by_wake_bit[number % WAKE_BITS];

	while (w != NULL && w->number != number)
		w = w->next_alike;
	return w;
}

static void
visit_marked(uint32_t word, uint64_t bits, void (*visit)(Waiter *w))
{
	for (; bits != 0; bits &= bits - 1)
		for (Waiter *w = by_wake_bit[word * 64 + (uint32_t) __builtin_ctzll(bits)]; w != NULL;
			 w = w->next_alike)
			visit(w);
}

static void
visit_all(void (*visit)(Waiter *w))
{
	for (uint32_t i = 0; i < all.words; i++)
		visit_marked(i, UINT64_MAX, visit);
}

/* ---- the log that a waiter may skip */

/*
 * Makes the waiter read the log up to `applied` itself. That is needed after it has added an interest, or taken a hit
 * (rule W3).
 */
static void
read_up_to_applied(Waiter *w)
{
	atomic_thread_fence(memory_order_seq_cst);
	w->now.from = w->now.to = kvstore_applied();
}

void
waiters_advance(Waiter *w)
{
	if (w->entered && !w->late && all.seen > w->now.to)
		w->now.to = all.seen;
}

/* A client may be woken several times before it runs. It then keeps the longest part that it may skip. */
void
waiters_wake(Waiter *w)
{
	uint32_t wake_bit = w->number % WAKE_BITS;

	if (w->now.to - w->now.from > (w->before_used ? 0 : w->before.to - w->before.from)) {
		w->before = w->now;
		w->before_used = false;
	}
	read_up_to_applied(w);
	w->changes++;
	w->woken = true;
	if (all.seat_of_client == NULL)
		return;
	woken_bits[wake_bit / 64] |= UINT64_C(1) << wake_bit % 64;
	all.any_woken = true;
}

/* ---- telling the notifier */

static bool
has_unsent(void)
{
	return all.tell_again || all.unsent.len > 0;
}

static void
drop_unsent(void)
{
	buf_free(&all.unsent);
	all.unsent_at = 0;
	all.sent = all.kept;
	all.tell_again = false;
}

static void
keep_message(const Waiter *w, InterestMessage message)
{
	if (w != NULL) {
		message.waiter = w->number;
		message.account = w->account;
	}
	all.kept++;
	all.tell_again =
		all.tell_again || buf_append(&all.unsent, &message, interest_message_size(&message)) != ST_OK;
}

static void
keep_interests(Waiter *w)
{
	waiters_advance(w);
	if (w->everything)
		keep_message(w, interest_message_make(INTEREST_EVERYTHING, NULL, 0));
	if (w->time != 0)
		keep_message(w, interest_message_make(INTEREST_TIME, NULL, w->time));
	for (const TopicMember *m = w->holder.members; m != NULL; m = m->next_held)
		keep_message(w, interest_message_make(INTEREST_ADD, &m->topic->span, m->queued_ns));
	w->last_message = all.kept;
	w->late = true;
}

static void
keep_all_interests(void)
{
	drop_unsent();
	keep_message(NULL, interest_message_make(INTEREST_CLEAR, NULL, 0));
	visit_all(keep_interests);
	all.retold = all.kept - all.sent;
}

/* Moves the oldest unsent message into the shared queue. Returns false if the queue is full. */
static bool
push_one(void)
{
	const uint8_t *p = all.unsent.data + all.unsent_at;
	InterestMessage message;
	Waiter *w;

	memcpy(&message, p, INTEREST_HEAD_BYTES);
	memcpy(&message, p, interest_message_size(&message));
	if (!queue_push(my_slot_no, &message))
		return false;
	all.unsent_at += interest_message_size(&message);
	all.sent++;
	w = find(message.waiter);
	if (w != NULL && w->late && w->last_message == all.sent) {
		queue_announce(my_slot_no);
		w->late = false;
		waiters_wake(w);
	}
	return true;
}

/* Moves the unsent messages into the shared queue. Returns false if the queue is full before all are sent. */
static bool
push_unsent(void)
{
	size_t left;

	while (all.unsent_at < all.unsent.len && push_one())
		continue;
	left = all.unsent.len - all.unsent_at;
	if (all.unsent_at > left) {
		memmove(all.unsent.data, all.unsent.data + all.unsent_at, left);
		all.unsent.len = left;
		all.unsent_at = 0;
	}
	if (left == 0 && all.unsent.cap > WAIT_QUEUE_BYTES)
		buf_free(&all.unsent);
	return left == 0;
}

static void
send_messages(bool urgent)
{
	WaitSlot *s = own_slot();
	uint32_t pushed = atomic_load(&s->pushed);

	if (all.lacks_notifier) {
		drop_unsent();
		return;
	}
	if (all.tell_again || all.kept - all.sent > 2 * all.retold + UNSENT_MESSAGES_MAX)
		keep_all_interests();
	if (!push_unsent()) {
		atomic_store(&s->wants_room, 1);
		/* The notifier may have drained the queue before it could see the flag. */
		(void) push_unsent();
	}
	if (!has_unsent() && atomic_load(&s->wants_room) != 0)
		atomic_store(&s->wants_room, 0);
	if (atomic_load(&s->pushed) == pushed)
		return;
	queue_announce(my_slot_no);
	if (urgent || atomic_load(&wait_shared->follows) == 0 ||
		atomic_load(&s->pushed) - atomic_load(&s->drained) > WAIT_QUEUE_BYTES / 2)
		procslot_wake(PROC_NOTIFIER);
}

/*
 * Chooses the bit of wake_bits_word() for a new waiter, which is its client's seat. Seats are taken from the bottom, so
 * a client without one looks for a free bit in the upper half.
 */
static uint32_t
choose_wake_bit(void)
{
	int seat = all.seat_of_client != NULL ? all.seat_of_client() : 0;

	if (seat >= 0)
		return (uint32_t) seat % WAKE_BITS;
	for (int i = 0; i < WAKE_BITS / 2; i++) {
		all.spare_wake_bit = WAKE_BITS / 2 + (all.spare_wake_bit + 1) % (WAKE_BITS / 2);
		if (by_wake_bit[all.spare_wake_bit] == NULL)
			break;
	}
	return all.spare_wake_bit;
}

static void
enter(Waiter *w)
{
	WaitSlot *s = own_slot();
	uint32_t wake_bit = choose_wake_bit();

	atomic_store(&s->waiters, ++all.count);
	if (all.count == 1) {
		atomic_store(&s->hit, 0);
		all.epoch = atomic_load(&wait_shared->epoch);
		all.seen = 0;
	}
	if (by_wake_bit[wake_bit] == NULL)
		atomic_fetch_and(wake_bits_word(s, wake_bit), ~(UINT64_C(1) << wake_bit % 64));
	w->number = wake_bit;
	while (find(w->number) != NULL)
		w->number += WAKE_BITS;
	w->next_alike = by_wake_bit[wake_bit];
	by_wake_bit[wake_bit] = w;
	w->entered = true;
	if (all.words <= wake_bit / 64)
		all.words = wake_bit / 64 + 1;
}

/* The waiter forgets which log it may skip, because that log may match the new interest. */
void
waiters_tell_more(Waiter *w, InterestMessage message, bool urgent)
{
	if (!w->entered)
		enter(w);
	keep_message(w, message);
	w->last_message = all.kept;
	send_messages(urgent);
	w->late = all.sent < w->last_message;
	w->before = (Unmatched){ 0 };
	read_up_to_applied(w);
}

void
waiters_tell_less(Waiter *w, InterestMessage message, bool urgent)
{
	KV_DEBUG_ASSERT(w->entered);
	keep_message(w, message);
	send_messages(urgent);
}

void
waiters_leave(Waiter *w)
{
	Waiter **at = &by_wake_bit[w->number % WAKE_BITS];

	while (*at != w)
		at = &(*at)->next_alike;
	*at = w->next_alike;
	if (--all.count == 0) {
		drop_unsent();
		queue_withdraw(my_slot_no);
		return;
	}
	atomic_store(&own_slot()->waiters, all.count);
	waiters_tell_less(w, interest_message_make(INTEREST_LEAVE, NULL, 0), true);
}

bool
waiters_lack_memory(void)
{
	return all.tell_again;
}

/* ---- hits */

static void
take_hit(Waiter *w)
{
	waiters_advance(w);
	if (!w->late)
		waiters_wake(w);
}

/*
 * The order of the loads matters: `seen` comes before the hit and its bits (rule W2), and before the notifier's epoch
 * (rule W5).
 */
void
waiters_collect(void)
{
	WaitSlot *s = own_slot();
	Lsn seen, hit;
	uint32_t epoch;

	if (all.count == 0)
		return;
	seen = atomic_load(&wait_shared->seen);
	hit = atomic_load(&s->hit) != 0 ? atomic_exchange(&s->hit, 0) : 0;
	epoch = atomic_load(&wait_shared->epoch);
	all.tell_again |= epoch != all.epoch;
	all.epoch = epoch;
	if (has_unsent())
		send_messages(true);
	if (hit != 0) {
		if (hit > all.seen)
			all.seen = min_u64(hit, seen);
		for (uint32_t i = 0; i < all.words; i++)
			if (atomic_load(wake_bits_word(s, i * 64)) != 0)
				visit_marked(i, atomic_exchange(wake_bits_word(s, i * 64), 0), take_hit);
	}
	all.seen = seen;
}

/* ---- a pool backend */

static void
hit_if_reading(Waiter *w)
{
	if (w->reads_log)
		take_hit(w);
}

static void
report_woken(void (*wake)(Waiter *w))
{
	all.any_woken = false;
	for (uint32_t i = 0; i < all.words; i++) {
		uint64_t bits = woken_bits[i];

		woken_bits[i] = 0;
		visit_marked(i, bits, wake);
	}
}

void
wait_without_notifier(void)
{
	all.lacks_notifier = true;
}

bool
wait_look_for_all(int (*seat_of_client)(void), void (*wake)(Waiter *w))
{
	WaitSlot *s = own_slot();
	uint32_t before = all.role_changes;
	bool first = all.seat_of_client == NULL;

	if (first) /* Each pool backend has a pipe of its own. */
		atomic_store(&s->pooled, (uint8_t) (atomic_load(&my_slot->piped) + 1));
	all.seat_of_client = seat_of_client;
	waiters_collect();
	if (atomic_load(&s->readers_poked) != 0 && atomic_exchange(&s->readers_poked, 0) != 0)
		visit_all(hit_if_reading);
	if (all.any_woken)
		report_woken(wake);
	all.role_changes = atomic_load(&wait_shared->role_changes);
	return !first && all.role_changes != before;
}

/*
 * wait.c - a client's side of waiting: its interests, its sleep, and the log that it may skip. A backend.
 *
 * A client that watches or blocks registers keys and ranges, its *interests*, and sleeps until the notifier process
 * finds a change of them (storage/wait.h). That one process matches the log against all interests, so neither writers
 * nor idle clients have to. A watcher reads its events from the log, but may skip the stretch in which the notifier has
 * found no match.
 */
#include "storage/wait.h"

#include <errno.h>

#include "common/integer.h"
#include "common/kv_assert.h"
#include "ipc/childsig.h"
#include "ipc/epoch.h"
#include "ipc/procslot.h"
#include "kvstore_internal.h"
#include "port/net.h"
#include "storage/readers.h"
#include "waiters.h"

/* Where sockets cannot raise a signal, they are polled between naps that grow from the first length to the second. */
#define POLL_FIRST_NS UINT64_C(250000)
#define POLL_LAST_NS UINT64_C(16000000)
/*
 * An interest that overlaps this many others of its client loses its filter, because the notifier tries each filter for
 * each write.
 */
#define OVERLAPS_MAX 64

/* The state of wait_sleep(), which only a process with one client calls. */
static CLIENT_STATE PROCESS_LOCAL struct {
	uint64_t pause_until_ns;
	uint32_t role_changes;
	bool knows_role;
} sleeper;

static Waiter of_process; /* This waiter is used until the first client runs. */
CLIENT_STATE PROCESS_LOCAL Waiter *my_waiter = &of_process;
static CLIENT_STATE PROCESS_LOCAL bool told_retire;
static CLIENT_STATE PROCESS_LOCAL volatile sig_atomic_t socket_signalled;

static WaitSlot *
own_slot(void)
{
	return &wait_shared->slots[my_slot_no];
}

static bool
has_interests(void)
{
	const Waiter *w = my_waiter;

	return w->holder.members != NULL || w->everything || w->time != 0;
}

static void
learn_role(void)
{
	if (!sleeper.knows_role)
		sleeper.role_changes = atomic_load(&wait_shared->role_changes);
	sleeper.knows_role = true;
}

static void
tell_more(InterestMessage message, bool urgent)
{
	learn_role();
	waiters_tell_more(my_waiter, message, urgent);
}

static void
wake_if_time_has_come(void)
{
	if (my_waiter->time == 0 || my_waiter->late || kvstore_applied_time() < my_waiter->time)
		return;
	waiters_advance(my_waiter);
	waiters_wake(my_waiter);
}

static void
withdraw_all(void)
{
	while (my_waiter->holder.members != NULL)
		(void) index_remove(&my_waiter->index, my_waiter->holder.members);
	waiters_leave(my_waiter);
	*my_waiter = (Waiter){ .account = my_waiter->account, .changes = my_waiter->changes };
	sleeper.pause_until_ns = 0;
}

/* ---- interests */

void
wait_charge_to(uint16_t account)
{
	my_waiter->account = account;
}

static bool
has_many_waiters(const Span *span)
{
	Topic *t = NULL;

	for (int i = 0; i < OVERLAPS_MAX; i++)
		if ((t = index_next_match(&my_waiter->index, span, t)) == NULL)
			return false;
	return true;
}

static TopicMember *
find_without_filter(Span *span)
{
	span->filter = 0;
	return index_find(&my_waiter->index, &my_waiter->holder, span);
}

void
wait_add(Interest interest)
{
	Span span = span_of_interest(interest);
	TopicMember *m = index_find(&my_waiter->index, &my_waiter->holder, &span);

	if (m == NULL && span.filter != 0 && has_many_waiters(&span))
		m = find_without_filter(&span);
	if (m != NULL) {
		m->count++;
		return;
	}
	if (my_waiter->everything)
		return;
	if (my_waiter->index.members < WAIT_INTERESTS_MAX)
		m = index_add(&my_waiter->index, &my_waiter->holder, &span,
					  span.line != 0 && interest.since_ns == 0 ? clock_mono_ns() : interest.since_ns);
	if (m != NULL) {
		m->count = 1;
		my_waiter->lines += span.line != 0;
		tell_more(interest_message_make(INTEREST_ADD, &span, m->queued_ns), false);
	} else {
		my_waiter->everything = true;
		tell_more(interest_message_make(INTEREST_EVERYTHING, NULL, 0), false);
	}
}

void
wait_remove(Interest interest)
{
	Span span = span_of_interest(interest);
	TopicMember *m = index_find(&my_waiter->index, &my_waiter->holder, &span);

	if (m == NULL && span.filter != 0)
		m = find_without_filter(&span);
	if (m == NULL || --m->count > 0)
		return;
	(void) index_remove(&my_waiter->index, m);
	my_waiter->lines -= span.line != 0;
	if (!has_interests()) {
		withdraw_all();
		return;
	}
	waiters_tell_less(my_waiter, interest_message_make(INTEREST_REMOVE, &span, 0), span.line != 0);
}

void
wait_set_time(uint64_t log_time)
{
	if (log_time == my_waiter->time)
		return;
	my_waiter->time = log_time;
	if (!has_interests()) {
		withdraw_all();
		return;
	}
	if (log_time != 0)
		tell_more(interest_message_make(INTEREST_TIME, NULL, log_time), true);
	else
		waiters_tell_less(my_waiter, interest_message_make(INTEREST_TIME, NULL, 0), false);
	wake_if_time_has_come();
}

void
wait_clear(void)
{
	if (has_interests())
		withdraw_all();
	sleeper.knows_role = false;
	sleeper.pause_until_ns = 0;
}

/* ---- skipping the log */

/* Returns true if an interest of the client may have matched, and resets that state. */
static bool
take_hit(void)
{
	bool woken;

	waiters_collect();
	wake_if_time_has_come();
	woken = my_waiter->woken;
	my_waiter->woken = false;
	return woken;
}

static Lsn
skip_over(Unmatched log, Lsn cursor)
{
	return log.from <= cursor && cursor < log.to ? log.to : cursor;
}

bool
wait_skip(Lsn *cursor)
{
	waiters_advance(my_waiter);
	my_waiter->reads_log = my_waiter->before_used = true;
	*cursor = skip_over(my_waiter->now, skip_over(my_waiter->before, *cursor));
	return *cursor < (has_interests() && !my_waiter->late ? my_waiter->now.from : kvstore_applied());
}

/* ---- sleeping */

void
wait_pause(void)
{
	uint32_t pause_us = atomic_load(&wait_shared->pause_us);

	sleeper.pause_until_ns = pause_us > 0 ? clock_mono_ns() + UINT64_C(1000) * pause_us : 0;
}

static bool
is_paused(uint64_t now)
{
	return now < sleeper.pause_until_ns && my_waiter->lines == 0;
}

/* Returns the WOKEN_* bits that apply now, except for those of the sockets. */
static unsigned
reasons_to_wake(const WaitSleep *how, uint64_t now)
{
	uint32_t role_changes = atomic_load(&wait_shared->role_changes);
	bool paused = is_paused(now);
	unsigned woken = 0;

	if (atomic_load(&own_slot()->paused) != paused)
		atomic_store(&own_slot()->paused, paused);
	if (!paused && has_interests() && take_hit())
		woken |= WOKEN_CHANGE;
	if (atomic_load(&own_slot()->poked) != 0 && atomic_exchange(&own_slot()->poked, 0) != 0)
		woken |= WOKEN_CHANGE;
	if (now >= how->deadline_ns)
		woken |= WOKEN_DEADLINE;
	if (how->position != 0 && kvstore_applied() >= how->position)
		woken |= WOKEN_POSITION;
	if (role_changes != sleeper.role_changes)
		woken |= WOKEN_ROLE;
	sleeper.role_changes = role_changes;
	if (child_stop || child_reload || (child_retire && !told_retire))
		woken |= WOKEN_SIGNAL;
	told_retire = told_retire || ((woken & WOKEN_SIGNAL) != 0 && child_retire);
	return woken;
}

/*
 * Returns true if the connection has input. One that cannot be polled counts as ready: its next call says what is
 * wrong.
 */
static bool
has_input(const Conn *conn)
{
	return conn != NULL && conn_wait(conn, CONN_READ, 0) != 0;
}

static void
on_socket_signal(int signo)
{
	int saved = errno;

	(void) signo;
	socket_signalled = 1;
	if (my_slot_no >= 0)
		procslot_wake(my_slot_no);
	errno = saved;
}

/*
 * Switches the signal for input on the sleep's sockets on or off. It is on only during a sleep, so no other system call
 * of the backend is interrupted. Returns false if a socket cannot raise it, and has to be polled.
 */
static bool
signal_on_input(const WaitSleep *how, bool on)
{
	bool all = how->client == NULL || net_signal_ready(how->client->fd, on ? on_socket_signal : NULL);

	return (how->other == NULL || net_signal_ready(how->other->fd, on ? on_socket_signal : NULL)) && all;
}

/*
 * Returns when to check again without a wake-up. poll_ns is the time between two polls of the sockets, or 0 if they
 * raise signals.
 */
static uint64_t
nap_end(const WaitSleep *how, uint64_t now, uint64_t poll_ns)
{
	uint64_t until = how->deadline_ns;

	if (is_paused(now))
		until = min_u64(until, sleeper.pause_until_ns);
	if (waiters_lack_memory())
		until = min_u64(until, now + POLL_LAST_NS);
	return poll_ns != 0 ? min_u64(until, now + poll_ns) : until;
}

unsigned
wait_sleep(const WaitSleep *how)
{
	bool signals_asked = false;
	uint64_t poll_ns = 0;
	unsigned woken;

	KV_DEBUG_ASSERT(!epoch_pinned());
	learn_role();
	atomic_store(&my_slot->awaits_change, 1);
	if (how->position != 0) {
		atomic_store(&kvs->want[my_slot_no],
					 ((min_u64(how->position, WAL_LSN_MAX) + 7) & ~UINT64_C(7)) | WANT_WATCH);
		readers_announce();
	}
	for (bool first = true;; first = false) {
		uint32_t token = procslot_prepare_sleep();
		uint64_t now = clock_mono_ns();

		woken = reasons_to_wake(how, now);
		if (first && woken == 0) {
			signals_asked = true;
			poll_ns = signal_on_input(how, true) ? 0 : POLL_FIRST_NS;
		}
		if (first || poll_ns != 0 || socket_signalled) {
			socket_signalled = 0;
			woken |= (has_input(how->client) ? WOKEN_CLIENT : 0) | (has_input(how->other) ? WOKEN_OTHER : 0);
		}
		if (woken != 0)
			break;
		wait_nap(token, nap_end(how, now, poll_ns));
		poll_ns = min_u64(2 * poll_ns, POLL_LAST_NS);
	}
	procslot_cancel_sleep();
	atomic_store(&my_slot->awaits_change, 0);
	if (how->position != 0)
		atomic_store(&kvs->want[my_slot_no], 0);
	if (signals_asked)
		(void) signal_on_input(how, false);
	return woken;
}

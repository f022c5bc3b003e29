/*
 * wait.c - a backend's side of waiting: its interests, its sleep, and the log that it may skip.
 *
 * The backend keeps its interests itself, so that it can tell them to a new notifier. Notes for which the queue has no
 * room wait in private memory. Until they have left, the backend skips no log; afterwards it looks again.
 */
#include "storage/wait.h"

#include <errno.h>

#include "common/integer.h"
#include "ipc/childsig.h"
#include "ipc/procslot.h"
#include "kvstore_internal.h"
#include "port/net.h"
#include "wait_shared.h"

/* With more notes than this unsent, they are dropped, and all interests are told anew. */
#define UNSENT_BYTES_MAX ((size_t) 2 * WAIT_INTERESTS_MAX * sizeof(Note))
/* Where sockets cannot raise a signal, they are polled between naps that grow from the first length to the second. */
#define POLL_FIRST_NS UINT64_C(250000)
#define POLL_LAST_NS UINT64_C(16000000)
/* An interest that overlaps so many others of its backend loses its filter, which the notifier tries for each write. */
#define OVERLAPS_MAX 64

/* Log in which no record matches an interest. */
typedef struct Unmatched {
	Lsn from, to;
} Unmatched;

typedef struct Waiting {
	InterestIndex index;
	Holder holder;
	int lines;
	bool everything; /* an interest could not be kept */
	uint64_t time;
	uint32_t epoch; /* of the notifier that has the interests */

	Buf unsent; /* notes, from unsent_at on */
	size_t unsent_at;
	bool tell_anew; /* the notifier has to be told everything again */
	bool late;      /* notes had to wait, so changes may have been missed */

	/* The backend reads the log below now.from itself, except for `before`. The notifier moves now.to. */
	Unmatched before, now;
	uint64_t pause_until_ns;
	uint32_t role_changes;
	bool knows_role;
} Waiting;

static CLIENT_STATE PROCESS_LOCAL Waiting my;
static CLIENT_STATE PROCESS_LOCAL uint16_t my_account;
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
	return my.holder.members != NULL || my.everything || my.time != 0;
}

/* ---- telling the notifier */

static bool
has_unsent(void)
{
	return my.tell_anew || my.unsent.len > 0;
}

/* Rule W3: after the notifier was told, or after a hit was taken. */
static void
read_up_to_applied(void)
{
	atomic_thread_fence(memory_order_seq_cst);
	my.now.from = my.now.to = kvstore_applied();
}

static void
drop_unsent(void)
{
	buf_free(&my.unsent);
	my.unsent_at = 0;
}

static void
keep_note(NoteKind kind, const Span *span, uint64_t number)
{
	Note note = note_make(kind, span, number);

	note.account = my_account;
	if (my.tell_anew)
		return;
	my.tell_anew =
		my.unsent.len > UNSENT_BYTES_MAX || buf_append(&my.unsent, &note, note_size(&note)) != ST_OK;
}

static void
keep_all_interests(void)
{
	drop_unsent();
	my.tell_anew = false;
	my.late = true;
	keep_note(NOTE_CLEAR, NULL, 0);
	if (my.everything)
		keep_note(NOTE_EVERYTHING, NULL, 0);
	if (my.time != 0)
		keep_note(NOTE_TIME, NULL, my.time);
	for (const TopicMember *m = my.holder.members; m != NULL; m = m->next_held)
		keep_note(NOTE_ADD, &m->topic->span, m->ticket);
}

/* False: the queue is full. */
static bool
push_unsent(void)
{
	while (my.unsent_at < my.unsent.len) {
		const uint8_t *p = my.unsent.data + my.unsent_at;
		Note note;

		memcpy(&note, p, NOTE_HEAD_BYTES);
		memcpy(&note, p, note_size(&note));
		if (!queue_push(my_slot_no, &note))
			return false;
		my.unsent_at += note_size(&note);
	}
	my.unsent.len = my.unsent_at = 0;
	if (my.unsent.cap > WAIT_QUEUE_BYTES)
		drop_unsent();
	return true;
}

/* urgent: the notifier has to act even if no record comes. */
static void
send_notes(bool urgent)
{
	WaitSlot *s = own_slot();
	uint32_t pushed = atomic_load(&s->pushed);

	if (atomic_load(&s->in_use) == 0) {
		atomic_store(&s->in_use, 1);
		atomic_store(&s->hit, 0);
		my.epoch = atomic_load(&wait_shared->epoch);
	}
	if (my.tell_anew)
		keep_all_interests();
	if (!push_unsent()) {
		my.late = true;
		atomic_store(&s->wants_room, 1);
		(void) push_unsent(); /* the notifier may have drained the queue before it could see the flag */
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

static void
learn_role(void)
{
	if (!my.knows_role)
		my.role_changes = atomic_load(&wait_shared->role_changes);
	my.knows_role = true;
}

/* What was known to match nothing may match the new interest. */
static void
send_new_interest(bool urgent)
{
	learn_role();
	send_notes(urgent);
	my.before = (Unmatched){ 0 };
	read_up_to_applied();
}

static void
withdraw_all(void)
{
	bool knows_role = my.knows_role;
	uint32_t role_changes = my.role_changes;

	while (my.holder.members != NULL)
		(void) index_remove(&my.index, my.holder.members);
	drop_unsent();
	my = (Waiting){ .knows_role = knows_role, .role_changes = role_changes };
	wait_withdraw_slot(my_slot_no);
}

/* ---- interests */

void
wait_charge_to(uint16_t account)
{
	my_account = account;
}

static bool
is_crowded(const Span *span)
{
	Topic *t = NULL;

	for (int i = 0; i < OVERLAPS_MAX; i++)
		if ((t = index_next_match(&my.index, span, t)) == NULL)
			return false;
	return true;
}

static TopicMember *
find_without_filter(Span *span)
{
	span->filter = 0;
	return index_find(&my.index, &my.holder, span);
}

void
wait_add(Interest interest)
{
	Span span = span_of_interest(interest);
	TopicMember *m = index_find(&my.index, &my.holder, &span);

	if (m == NULL && span.filter != 0 && is_crowded(&span))
		m = find_without_filter(&span);
	if (m != NULL) {
		m->count++;
		return;
	}
	if (my.everything)
		return;
	if (my.index.members < WAIT_INTERESTS_MAX)
		m = index_add(&my.index, &my.holder, &span, span.line ? clock_mono_ns() : 0);
	if (m != NULL) {
		m->count = 1;
		my.lines += span.line != 0;
		keep_note(NOTE_ADD, &span, m->ticket);
	} else {
		my.everything = true;
		keep_note(NOTE_EVERYTHING, NULL, 0);
	}
	send_new_interest(false);
}

void
wait_remove(Interest interest)
{
	Span span = span_of_interest(interest);
	TopicMember *m = index_find(&my.index, &my.holder, &span);

	if (m == NULL && span.filter != 0)
		m = find_without_filter(&span);
	if (m == NULL || --m->count > 0)
		return;
	(void) index_remove(&my.index, m);
	my.lines -= span.line != 0;
	if (!has_interests()) {
		withdraw_all();
		return;
	}
	keep_note(NOTE_REMOVE, &span, 0);
	send_notes(span.line != 0);
}

void
wait_set_time(uint64_t log_time)
{
	if (log_time == my.time)
		return;
	my.time = log_time;
	if (!has_interests()) {
		withdraw_all();
		return;
	}
	keep_note(NOTE_TIME, NULL, log_time);
	if (log_time != 0)
		send_new_interest(true);
	else
		send_notes(false);
}

void
wait_clear(void)
{
	if (has_interests())
		withdraw_all();
	my.knows_role = false;
	my.pause_until_ns = 0;
}

/* ---- skipping the log */

/*
 * Learn how far the notifier has come. True: an interest may have matched. The order of the loads is rules W2 and W5.
 */
static bool
take_hit(void)
{
	WaitSlot *s = own_slot();
	Lsn seen = atomic_load(&wait_shared->seen), hit = atomic_load(&s->hit);
	uint32_t epoch;
	bool missed;

	if (hit != 0)
		hit = atomic_exchange(&s->hit, 0);
	epoch = atomic_load(&wait_shared->epoch);
	my.tell_anew |= epoch != my.epoch;
	my.epoch = epoch;
	if (has_unsent())
		send_notes(true);
	if (has_unsent())
		return false;
	missed = my.late;
	my.late = false;
	if (hit != 0 && hit < seen)
		seen = hit;
	if (!missed && seen > my.now.to)
		my.now.to = seen;
	if (!missed && hit == 0 && (my.time == 0 || kvstore_applied_time() < my.time))
		return false;
	if (my.now.to > my.now.from)
		my.before = my.now;
	read_up_to_applied();
	return true;
}

static Lsn
skip_over(Unmatched log, Lsn cursor)
{
	return log.from <= cursor && cursor < log.to ? log.to : cursor;
}

bool
wait_skip(Lsn *cursor)
{
	*cursor = skip_over(my.now, skip_over(my.before, *cursor));
	return *cursor < (has_interests() && !my.late ? my.now.from : kvstore_applied());
}

/* ---- sleeping */

void
wait_pause(void)
{
	uint32_t pause_us = atomic_load(&wait_shared->pause_us);

	my.pause_until_ns = pause_us > 0 ? clock_mono_ns() + UINT64_C(1000) * pause_us : 0;
}

static bool
is_paused(uint64_t now)
{
	return now < my.pause_until_ns && my.lines == 0;
}

/* Everything but the sockets. */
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
	if (role_changes != my.role_changes)
		woken |= WOKEN_ROLE;
	my.role_changes = role_changes;
	if (child_stop || child_reload || (child_retire && !told_retire))
		woken |= WOKEN_SIGNAL;
	told_retire = told_retire || ((woken & WOKEN_SIGNAL) != 0 && child_retire);
	return woken;
}

/* A connection that cannot be polled counts as ready: its next call says what is wrong. */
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
 * Sockets raise signals only during a sleep, so no other system call of the backend is interrupted. False: one of them
 * cannot, and has to be polled.
 */
static bool
signal_on_input(const WaitSleep *how, bool on)
{
	bool all = how->client == NULL || net_signal_ready(how->client->fd, on ? on_socket_signal : NULL);

	return (how->other == NULL || net_signal_ready(how->other->fd, on ? on_socket_signal : NULL)) && all;
}

/* When to look again without a wake-up. poll_ns: the time between two polls of the sockets; 0 if they signal. */
static uint64_t
nap_end(const WaitSleep *how, uint64_t now, uint64_t poll_ns)
{
	uint64_t until = how->deadline_ns;

	if (is_paused(now))
		until = min_u64(until, my.pause_until_ns);
	if (my.tell_anew) /* memory is short */
		until = min_u64(until, now + POLL_LAST_NS);
	return poll_ns != 0 ? min_u64(until, now + poll_ns) : until;
}

unsigned
wait_sleep(const WaitSleep *how)
{
	bool signals_asked = false;
	uint64_t poll_ns = 0;
	unsigned woken;

	learn_role();
	atomic_store(&my_slot->awaits_change, 1);
	if (how->position != 0)
		atomic_store(&kvs->want[my_slot_no],
					 ((min_u64(how->position, WAL_LSN_MAX) + 7) & ~UINT64_C(7)) | WANT_WATCH);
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

/*
 * activity.c - what each connection does (backend/activity.h), and the title of the process that serves it.
 *
 * Commands such as CLIENT LIST and CLIENT KILL concern connections that other processes serve. So each connection
 * publishes its state in its row of a table in shared memory, its *seat*. This file writes and reads those rows. A
 * *slot* is the entry of a process, which may serve many connections.
 */
#include "backend/activity.h"

#include <stdio.h>
#include <stdlib.h>

#include "backend/counters.h"
#include "backend/seat_row.h"
#include "common/config.h"
#include "ipc/childsig.h"
#include "ipc/delegate.h"
#include "ipc/nodestate.h"
#include "ipc/procslot.h"
#include "port/net.h"
#include "port/proc.h"
#include "port/proc_stopped.h"
#include "storage/wait.h"

#define NODE_LIBRARY "kvd-node"

Growing
activity_memory(void)
{
	return (Growing){ .memory = slice_of(seat_row(0), (size_t) seats_capacity() * sizeof(SeatRow)),
					  .used = (size_t) seats_high_water() * sizeof(SeatRow) };
}

const char *
protocol_word(int64_t setting)
{
	if (setting == PROTOCOLS_HTTP)
		return "http";
	if (setting == PROTOCOLS_ETCD)
		return "etcd";
	return setting == PROTOCOLS_REDIS ? "redis" : "kvd";
}

const char *
waits_for_word(WaitsFor what)
{
	static const char *const words[WAITS_FOR_KINDS] = {
		[WAITS_FOR_REQUEST] = "request", [WAITS_FOR_NOTHING] = "nothing", [WAITS_FOR_LOG] = "log",
		[WAITS_FOR_NODE] = "node",       [WAITS_FOR_CHANGE] = "change",   [WAITS_FOR_KEY] = "key",
		[WAITS_FOR_CLIENT] = "client",   [WAITS_FOR_BACKEND] = "backend", [WAITS_FOR_SERVER] = "server",
	};

	return words[what];
}

const char activity_title_states[WAITS_FOR_KINDS][PROC_STATE_BYTES] = {
	[WAITS_FOR_REQUEST] = " idle",
	[WAITS_FOR_NOTHING] = " active",
	[WAITS_FOR_LOG] = " waiting for log",
	[WAITS_FOR_NODE] = " waiting for node",
	[WAITS_FOR_CHANGE] = " waiting for change",
	[WAITS_FOR_KEY] = " waiting for key",
	[WAITS_FOR_CLIENT] = " waiting for client",
	[WAITS_FOR_BACKEND] = " waiting for backend",
	[WAITS_FOR_SERVER] = " waiting for server",
};

/* ---- the holder of the seat */

static bool
has_activity(void)
{
	return my_client->activity != no_client.activity;
}

static Activity *
begin_change(void)
{
	seat_begin_change();
	return my_client->activity;
}

static void
show_title(void)
{
	const Activity *a = my_client->activity;
	char detail[PROC_TITLE_BYTES];

	if (!my_client->owns_seat || procslot_duty(my_slot_no) == DUTY_POOL)
		return;
	snprintf(detail, sizeof detail, "%s%s%s%s%s", a->user, a->user[0] != '\0' ? " " : "", a->address,
			 a->protocol != NULL ? " " : "", a->protocol != NULL ? a->protocol : "");
	proc_title_detail(detail);
	proc_title_state(activity_title_states[a->waits_for]);
}

static Activity
fresh_activity(const char *address)
{
	uint64_t now = clock_mono_ns();
	Activity fresh = { .id = client_number(), .connected_ns = now, .fd = -1, .heard_ns = now };

	snprintf(fresh.address, sizeof fresh.address, "%s", address);
	return fresh;
}

void
activity_begin(int fd)
{
	Activity fresh = fd < 0 && has_activity() ? *my_client->activity : fresh_activity("");

	activity_leave();
	if (!seat_take())
		return;
	fresh.fd = fd;
	if (fd >= 0) {
		net_peer_name(fd, fresh.address, sizeof fresh.address);
		net_local_name(fd, fresh.local_address, sizeof fresh.local_address);
	}
	my_client->activity = &seat_row(my_client->seat)->activity;
	*begin_change() = fresh;
	seat_end_change();
	show_title();
}

void
activity_stand_in(int seat, const char *address)
{
	Activity *a;

	if (my_client->owns_seat)
		activity_leave();
	my_client->seat = seat;
	a = has_activity() ? my_client->activity : malloc(sizeof *a);
	if (a == NULL)
		return;
	if (seat < 0 || !seat_copy(seat, &seat_row(seat)->activity, a, sizeof *a) || a->id != client_number())
		*a = fresh_activity(address);
	my_client->activity = a;
	activity_set_protocol(my_client->protocol);
	activity_set_user(identity());
}

void
activity_leave(void)
{
	if (my_client->owns_seat)
		seat_free(my_client->seat);
	else if (has_activity())
		free(my_client->activity);
	my_client->owns_seat = false;
	my_client->seat = -1;
	my_client->activity = no_client.activity;
}

void
activity_set_protocol(const Protocol *protocol)
{
	if (!has_activity())
		return;
	my_client->activity->protocol = protocol_word(protocol->setting);
	show_title();
}

/*
 * Returns true if the connection may carry requests of several users. Each gRPC call has its own login, and a node
 * forwards such calls on one connection, too.
 */
static bool
carries_many_logins(const Activity *a)
{
	return strcmp(a->text[ACTIVITY_LIBRARY], NODE_LIBRARY) == 0 ||
		   (a->protocol != NULL && strcmp(a->protocol, protocol_word(PROTOCOLS_ETCD)) == 0);
}

void
activity_set_user(const Identity *who)
{
	Activity *a = my_client->activity;

	if (!has_activity() || (strcmp(a->user, who->user) == 0 && a->credential.kind == who->credential.kind &&
							memcmp(a->credential.id, who->credential.id, sizeof a->credential.id) == 0))
		return;
	a = begin_change();
	a->is_shared |= a->user[0] != '\0' && strcmp(a->user, who->user) != 0 && carries_many_logins(a);
	memcpy(a->user, who->user, sizeof a->user);
	a->credential = who->credential;
	seat_end_change();
	show_title();
}

/*
 * Sets a text field of my_client's Activity, which has room for `most` bytes and a NUL. Unprintable bytes become '?'.
 */
static void
set_field(char *field, size_t most, Slice text)
{
	char clean[ACTIVITY_NAME_BYTES + 1] = "";

	for (size_t i = 0; i < text.len && i < most; i++)
		clean[i] = (char) (text.data[i] >= ' ' && text.data[i] <= '~' ? text.data[i] : '?');
	if (!has_activity() || strcmp(field, clean) == 0)
		return;
	(void) begin_change();
	memcpy(field, clean, most + 1);
	seat_end_change();
}

void
activity_set_text(ActivityText which, Slice text)
{
	set_field(my_client->activity->text[which], ACTIVITY_TEXT_BYTES, text);
}

void
activity_set_name(Slice name)
{
	set_field(my_client->activity->name, ACTIVITY_NAME_BYTES, name);
}

void
activity_set_address(Slice address)
{
	set_field(my_client->activity->address, sizeof my_client->activity->address - 1, address);
}

void
activity_set_node(void)
{
	activity_set_text(ACTIVITY_LIBRARY, slice_str(NODE_LIBRARY));
}

/* ---- readers */

/*
 * Refines the wait that a connection has published. Some waits show in the slot of its process, so the backend does not
 * have to publish them.
 */
static WaitsFor
wait_in_slot(WaitsFor recorded, int slot)
{
	if (recorded <= WAITS_FOR_NOTHING && delegate_pending_in(slot))
		return WAITS_FOR_LOG;
	if (recorded == WAITS_FOR_NOTHING && atomic_load(&procslot_get(slot)->sleeping) != 0)
		return WAITS_FOR_SERVER;
	return recorded;
}

static uint64_t
ms_since(uint64_t ns, uint64_t now_ns)
{
	return now_ns > ns ? (now_ns - ns) / MS_NS : 0;
}

/*
 * Returns true if the process is stopped in the middle of a request. It would seem to work for ever, and kvctl waits
 * while it does. Only requests that have taken a second are worth this check.
 */
static bool
is_stopped_at_work(const ConnectionView *v)
{
	return v->is.waits_for != WAITS_FOR_REQUEST && v->is.waits_for != WAITS_FOR_CHANGE &&
		   v->idle_ms >= 1000 && v->pid != 0 && proc_is_stopped((long) v->pid);
}

bool
activity_read(int seat, ConnectionView *out)
{
	Activity *a = &out->is;
	uint64_t now;
	int slot;

	if (!seat_copy(seat, &seat_row(seat)->activity, a, sizeof *a) || a->id == 0)
		return false;
	slot = seat_slot(seat);
	now = clock_mono_ns();
	out->seat = seat;
	out->pid = slot >= 0 ? atomic_load(&procslot_get(slot)->pid) : 0;
	out->pooled = slot >= 0 && procslot_duty(slot) == DUTY_POOL;
	out->age_ms = ms_since(a->connected_ns, now);
	out->idle_ms = ms_since(a->heard_ns, now);
	if (slot >= 0 && !out->pooled && slot != my_slot_no)
		a->waits_for = wait_in_slot(a->waits_for, slot);
	if (is_stopped_at_work(out))
		a->waits_for = WAITS_FOR_SERVER;
	snprintf(out->command, sizeof out->command, "%s%s%s", a->method != NULL ? a->method : "",
			 a->method != NULL ? " " : "", a->command != NULL ? a->command : "");
	return true;
}

void
activity_end(const ConnectionView *v)
{
	int slot;

	seat_ask(v->seat, v->is.id);
	slot = seat_slot(v->seat);
	if (slot < 0)
		return;
	procslot_ask_interrupt(slot);
	if (node_is_gateway()) /* A gateway has no postmaster, so its loop calls procslot_take_interrupt(). */
		procslot_wake(slot);
	else
		child_report(REPORT_INTERRUPT);
	if (v->is.waits_for == WAITS_FOR_CHANGE)
		wait_poke(slot);
}

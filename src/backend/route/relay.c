/*
 * relay.c - a follower passes requests on to the leader (setting follower_requests), and any node to other shards.
 *
 * A *relay* is one client's connection for that. It may break, or the leader may change, while requests are under way,
 * and no write may be done twice. So only these requests are sent again, until their deadline:
 *  1. Those that have not left, and those that are safe to repeat: reads, and writes whose second copy the other node
 *     would recognize, such as those that libkv has stamped with an id.
 *  2. Those that a node has refused because it does not lead, unless a later one was done: writes keep their order.
 *
 * Any other request (RelayItem.once) that has left and got no answer is reported as of unknown outcome. Most Redis
 * clients use shared connections instead, where such an outcome is looked up in the log (route_recall.c).
 *
 * An unanswered copy of a write may take effect even if a later copy is refused. RelayItem.doubt tells the protocol so
 * (common/outcome.h). It must not take effect after the deadline, so the other node is told that time (relay_cutoff.c),
 * and closing a connection drops what has not arrived.
 */
#include "backend/relay.h"

#include "backend/activity.h"
#include "backend/work.h"
#include "common/integer.h"
#include "common/proto.h"
#include "ipc/childsig.h"
#include "ipc/procslot.h"
#include "ipc/stopwatch.h"
#include "port/clock.h"
#include "port/net.h"
#include "port/tls.h"
#include "relay_internal.h"
#include "replication/address.h"
#include "replication/leaderless.h"
#include "replication/replstate.h"
#include "storage/kvstore.h"
#include "route_internal.h"

/* The gathered requests are sent when they have this size. */
#define QUEUE_BYTES (1024 * 1024)
/* The gathered requests are also sent when there are this many. That bounds the memory that their answers take. */
#define QUEUE_REQUESTS 1024
/* The timeout for each step of opening a connection. It is short, because a dead leader is replaced soon. */
#define CONNECT_MS 1000
/* The pause between tries while there is no leader. An election takes a few such pauses. */
#define PAUSE_US 20000
/* A relay waits this long beyond a deadline, so that the leader's own answer to the timeout can arrive. */
#define GRACE_MS 1000
/* When the server stops, requests that are under way get this time to finish. */
#define STOP_MS 1000
/* How long a relay keeps trying a node that has no free connection. */
#define FULL_MS 1000
/* The value of Relay.deadline_ns after the requests were given up. As a time, it has long passed. */
#define GIVEN_UP 1
#define RECEIVE_BYTES 65536
/* The interval at which a waiting relay checks whether the other node still leads. */
#define LOOK_MS 500
#define PROBE_LOOK_MS 50
/* How long to wait for a silent node of another shard while its other nodes could answer; then twice that. */
#define PATIENCE_MS 2000
/* A connection that has carried requests within this time counts as served, which spares a busy client a round trip. */
#define JUST_USED_MS 100

/* ---- the connection ------------------------------------------------------- */

void
relay_close(Relay *r)
{
	if (r->open)
		conn_close(&r->conn);
	r->open = false;
	relay_end_silence(r);
	r->cutoff = (RelayCutoff){ 0 };
	buf_clear(&r->in);
	r->in_at = 0;
}

/*
 * Waits until the connection is ready for any of `want`, for LOOK_MS at most. Returns false if the deadline has passed
 * or the wait has failed. A stop of the server shortens *deadline_ns.
 */
static bool
wait_for_socket(Relay *r, int want, uint64_t *deadline_ns)
{
	uint64_t now = clock_mono_ns();
	WaitsFor before;
	int ready;

	if (child_stop && *deadline_ns > now + UINT64_C(1000000) * STOP_MS)
		*deadline_ns = now + UINT64_C(1000000) * STOP_MS;
	if (now >= *deadline_ns || (r->step_ends_ns != 0 && now >= r->step_ends_ns))
		return false;
	now += MS_NS * (relay_is_probing(r) ? PROBE_LOOK_MS : LOOK_MS);
	procslot_note_sleep();
	before = activity_wait(WAITS_FOR_NODE);
	stopwatch_wait();
	ready = conn_wait(&r->conn, want, now < *deadline_ns ? now : *deadline_ns);
	stopwatch_waited(SPENT_OTHER);
	child_end_if_quit();
	(void) activity_wait(before);
	if (ready > 0 && r->step_ends_ns != 0)
		r->step_ends_ns = clock_mono_ns() + MS_NS * CONNECT_MS;
	return ready >= 0;
}

/* Appends the bytes that have arrived to Relay.in. Returns false if the connection has ended or failed. */
bool
relay_receive(Relay *r)
{
	ssize_t n;

	if (r->in_at > 0) {
		r->in.len -= r->in_at;
		memmove(r->in.data, r->in.data + r->in_at, r->in.len);
		r->in_at = 0;
	}
	if (buf_reserve(&r->in, RECEIVE_BYTES) != ST_OK)
		return false;
	n = conn_recv(&r->conn, r->in.data + r->in.len, RECEIVE_BYTES);
	if (n > 0) {
		r->in.len += (size_t) n;
		relay_end_silence(r);
	}
	return n > 0 || n == CONN_AGAIN || n == CONN_SIGNAL;
}

/* Sends as much of s[*at, to) as the socket takes, and advances *at. Returns false if the connection has failed. */
static bool
send_requests(Relay *r, Slice s, size_t *at, size_t to)
{
	ssize_t n = conn_send(&r->conn, s.data + *at, to - *at);

	if (n > 0)
		*at += (size_t) n;
	return n > 0 || n == CONN_AGAIN || n == CONN_SIGNAL;
}

bool
relay_say(Relay *r, Slice s, uint64_t deadline_ns)
{
	/* Send in a loop, because a send may have to wait for the TLS handshake. */
	for (size_t at = 0; at < s.len;)
		if (!send_requests(r, s, &at, s.len) || (at < s.len && !wait_for_socket(r, CONN_WRITE, &deadline_ns)))
			return false;
	return true;
}

bool
relay_hear(Relay *r, uint64_t deadline_ns)
{
	return wait_for_socket(r, CONN_READ, &deadline_ns) && relay_receive(r);
}

void
relay_record_full(Relay *r)
{
	uint64_t now = clock_mono_ns();

	memcpy(r->full, r->address, sizeof r->full);
	if (r->full_since_ns == 0)
		r->full_since_ns = now;
	if (now - r->full_since_ns >= UINT64_C(1000000) * FULL_MS)
		r->deadline_ns = now;
}

void
relay_record_unsupported(Relay *r)
{
	r->unsupported = true;
	r->deadline_ns = GIVEN_UP;
}

bool
relay_has_given_up(const Relay *r)
{
	return r->deadline_ns == GIVEN_UP;
}

Status
relay_had_room(const Relay *r)
{
	if (r->full[0] == '\0')
		return ST_OK;
	return status_fail(
		ST_TOO_MANY_CONNECTIONS,
		"the request cannot be forwarded to %s, which has reached max_connections or max_backends", r->full);
}

/*
 * Whether relays try the leader's direct address. The address that a leader advertises to clients may be out of reach
 * for nodes, or lead to another node. The choice that has worked is kept for the next client of this process.
 */
static bool goes_direct;

bool
relay_leader_address(char out[MEMBERSHIP_ADDRESS_MAX + 1])
{
	return route_leader_address(goes_direct, out);
}

void
relay_switch_leader_address(void)
{
	goes_direct = !goes_direct;
}

void
relay_record_accepted(Relay *r)
{
	r->full_since_ns = 0;
	if (strcmp(r->full, r->address) == 0)
		r->full[0] = '\0';
}

/* A node that does not encrypt yet is asked in plain text, if the setting peer_tls allows it. */
void
relay_record_rejected(Relay *r)
{
	r->plain = !r->unsupported && !conn_is_plain(&r->conn) && tls_nodes() == TLS_NODES_PREFER;
}

static bool
is_own_cluster(Relay *r, const RelayKind *kind, uint64_t deadline_ns)
{
	Slice who;

	return kind->ask(r, relay_who_question(), &who, deadline_ns) && relay_is_own_cluster(who);
}

/*
 * Does the other node's backend have to answer a question before it gets the requests? Later, only its node shows signs
 * of life. kvctl waits while it does, so a backend that has hung since the last request would hold kvctl for minutes.
 * This concerns the long timeouts of the binary protocol, which has no RouteKind.silence_ms.
 */
static bool
needs_sign_of_backend(const Relay *r)
{
	return r->silence_ms == 0 && r->timeout_ms > PROTO_DEADLINE_MS && r->cutoff.support == CUTOFF_KEPT &&
		   clock_mono_ns() - r->heard_ns >= MS_NS * JUST_USED_MS;
}

/*
 * Greets the other node and reads its clock, as far as needed. Each round trip has its own timeout, because one bound
 * for TLS and the login together would shut out a distant or busy node.
 */
static bool
prepare_connection(Relay *r, const RelayKind *kind, bool fresh, bool direct, uint64_t deadline_ns)
{
	bool is_ready;

	r->step_ends_ns = clock_mono_ns() + MS_NS * CONNECT_MS;
	is_ready = kind->prepare(r, fresh, deadline_ns) &&
			   (!fresh || !direct || is_own_cluster(r, kind, deadline_ns)) &&
			   ((!relay_clock_is_due(r) && (fresh || !needs_sign_of_backend(r))) ||
				relay_read_clock(r, kind, deadline_ns));
	r->step_ends_ns = 0;
	return is_ready;
}

/*
 * Connects to the present leader, or to the node of another shard that is tried next. Returns false if that fails. With
 * `once`, a request must not be sent twice, so a connection that was kept is first checked for having ended.
 */
static bool
open_connection(Relay *r, const RelayKind *kind, bool once, uint64_t deadline_ns)
{
	char address[MEMBERSHIP_ADDRESS_MAX + 1], host[MEMBERSHIP_ADDRESS_MAX + 1];
	bool fresh, direct = false;
	uint16_t port;
	int fd;

	if (r->nodes.len > 0)
		route_nth_address(slice_buf(&r->nodes), r->address_index, address);
	else
		direct = relay_leader_address(address);
	if (r->open && (strcmp(address, r->address) != 0 || (once && conn_stale(&r->conn))))
		relay_close(r);
	fresh = !r->open;
	if (fresh) {
		char instead[sizeof address];

		if (address[0] == '\0' ||
			address_split(net_detour(address, instead, sizeof instead), 0, host, &port) != ST_OK ||
			net_connect_from(host, port, 0, CONNECT_MS, &fd) != ST_OK)
			return false;
		conn_open(&r->conn, fd);
		r->open = true;
		net_reset_on_close(r->conn.fd);
		memcpy(r->address, address, sizeof r->address);
		if (!tls_connect_node(&r->conn, host, r->plain)) {
			relay_close(r);
			return false;
		}
	}
	if (prepare_connection(r, kind, fresh, direct, deadline_ns)) {
		relay_record_accepted(r);
		return true;
	}
	r->plain = false;
	if (fresh)
		relay_record_rejected(r);
	relay_close(r);
	return false;
}

bool
relay_send(Relay *r)
{
	return send_requests(r, slice_buf(&r->requests), &r->sent, r->requests.len);
}

RelayLeader
relay_leader(const Relay *r)
{
	char address[MEMBERSHIP_ADDRESS_MAX + 1];

	(void) relay_leader_address(address);
	if (address[0] == '\0')
		return RELAY_NO_LEADER;
	return strcmp(address, r->address) == 0 ? RELAY_SAME_LEADER : RELAY_OTHER_LEADER;
}

/* ---- one exchange: items [next, end) are under way ------------------------- */

/* Sets [*first, *end) to the next consecutive requests that have to be sent. Returns false if none is left. */
static bool
next_range(const Relay *r, int *first, int *end)
{
	int n;
	const RelayItem *items = relay_items(r, &n);

	*first = r->told;
	while (*first < n && items[*first].state != RELAY_TODO)
		(*first)++;
	*end = *first;
	while (*end < n && items[*end].state == RELAY_TODO)
		(*end)++;
	return *first < n;
}

static bool
has_once(const Relay *r, int first, int end)
{
	int n;
	const RelayItem *items = relay_items(r, &n);

	while (first < end && !items[first].once)
		first++;
	return first < end;
}

/* Marks the refused requests at the end of the batch to be sent again. Earlier ones would overtake a later request. */
static void
retry_refused(Relay *r)
{
	int n;
	RelayItem *items = relay_items(r, &n);

	while (--n >= r->told && (items[n].state == RELAY_TODO || items[n].state == RELAY_REFUSED))
		items[n].state = RELAY_TODO;
}

/* Selects the next node or address, and sleeps for a moment before it is tried. */
static void
pause_relay(Relay *r)
{
	r->address_index = (r->address_index + 1) % INT16_MAX;
	goes_direct ^= r->nodes.len == 0;
	procslot_sleep(procslot_prepare_sleep(), PAUSE_US);
}

/* Stores the answers that have come. Returns false if they do not fit the requests, or if there is no memory. */
static bool
take_answers(Relay *r, const RelayKind *kind)
{
	int n;
	RelayItem *items = relay_items(r, &n);

	if (!relay_skip_cutoff_answer(r, kind))
		return false;
	while (r->next < r->end && !r->cutoff.answer_comes) {
		RelayItem *i = &items[r->next];
		bool refused = false;
		size_t len;

		if (!kind->answer(i, relay_heard(r), &len, &refused))
			return false;
		if (len == 0)
			return true;
		i->answer_at = r->answers.len;
		i->answer_len = len;
		if (buf_append(&r->answers, r->in.data + r->in_at, len) != ST_OK)
			return false;
		i->state = refused ? RELAY_REFUSED : RELAY_DONE;
		r->cutoff.refused |= refused;
		r->in_at += len;
		r->next++;
	}
	return true;
}

/*
 * Ends a round of requests, because all have their answers or the connection has failed. Requests that are left to do
 * are tried again, usually after a pause.
 */
static void
end_exchange(Relay *r, const RelayKind *kind)
{
	int n, first, end;
	RelayItem *items = relay_items(r, &n);
	bool ended = r->next < r->end;

	if (ended)
		relay_close(r);
	for (int i = r->next; i < r->end && items[i].at < r->sent; i++) {
		items[i].doubt = items[i].write;
		if (items[i].write)
			memcpy(r->silent, r->address, sizeof r->silent);
		if (items[i].once)
			items[i].state = RELAY_LOST;
	}
	for (int i = r->end - 1; i > r->next && kind->reads_keep_order; i--)
		if (items[i].state == RELAY_LOST)
			items[i - 1].state = RELAY_LOST;
	r->next = r->end = 0;
	retry_refused(r);
	/* Pause before a retry, unless a connection kept from earlier has failed: that one is replaced at once. */
	if (next_range(r, &first, &end) && !(ended && r->kept))
		pause_relay(r);
}

static uint64_t
grace_ns(const Relay *r)
{
	return r->no_grace ? 0 : MS_NS * GRACE_MS;
}

static uint64_t
answer_timeout_ns(const Relay *r)
{
	return MS_NS * (uint64_t) r->timeout_ms + grace_ns(r);
}

/*
 * Has the client gone, which has waited for this request since since_ns? Then nothing more is sent. The other node
 * stops its work when the connection is reset.
 */
static bool
is_abandoned(Relay *r, int item, uint64_t since_ns)
{
	int n;
	const RelayItem *i = &relay_items(r, &n)[item];
	bool has_gone =
		work_client_has_gone(since_ns, clock_mono_ns()) && (i->slow || work_connection_has_ended());

	if (!has_gone && !(i->write && !i->slow && work_client_has_timed_out()))
		return false;
	r->deadline_ns = GIVEN_UP;
	return true;
}

static bool
has_time_for_slow_work(const Relay *r)
{
	return r->silence_ms != 0 && r->timeout_ms > r->silence_ms;
}

/*
 * Returns the deadline that applies if no further sign of life comes. The longer time for slow work is granted only
 * while a node has the requests, and shows signs of life (rule O9).
 */
static uint64_t
deadline_in_silence(const Relay *r)
{
	if (!has_time_for_slow_work(r) || r->is_patient)
		return r->deadline_ns;
	return min_u64(r->deadline_ns, r->alive_ns + MS_NS * (uint64_t) r->silence_ms + grace_ns(r));
}

/*
 * Is the time for the requests over? The grace period is only for a leader's answer. Without a leader, the client is
 * told so before its own timeout.
 */
static bool
is_too_late(const Relay *r, uint64_t now)
{
	return now >= deadline_in_silence(r) ||
		   (r->nodes.len == 0 && now + grace_ns(r) >= deadline_in_silence(r) && leaderless_reason() != NULL);
}

/*
 * Was a request refused at about the early deadline of its first try? That deadline is early because silence may end
 * the wait early, and a write must not enter the log after it was given up (rule G8).
 */
static bool
has_missed_early_cutoff(const Relay *r, uint64_t now)
{
	return has_time_for_slow_work(r) && !r->is_patient && r->cutoff.refused && r->deadline_ns != GIVEN_UP &&
		   r->cutoff.told_ns != 0 && now + CUTOFF_MARGIN_NS + MS_NS * GRACE_MS / 2 >= r->cutoff.told_ns;
}

/* Tries to connect, and to send the next requests. Returns false if none is left, or if it is no use to try again. */
static bool
begin_exchange(Relay *r, const RelayKind *kind)
{
	uint64_t now = clock_mono_ns();
	int n, first, end;
	const RelayItem *items = relay_items(r, &n);
	bool again = r->deadline_ns != 0;

	if (!again) {
		r->deadline_ns = now + answer_timeout_ns(r) - min_u64(r->late_ns, answer_timeout_ns(r));
		r->patience_ns = UINT64_C(1000000) * PATIENCE_MS;
		r->alive_ns = now;
		r->is_patient = false;
	} else if (has_missed_early_cutoff(r, now)) {
		r->deadline_ns = now + answer_timeout_ns(r);
		r->is_patient = true;
	}
	if (!next_range(r, &first, &end) || is_too_late(r, now) || (child_stop && again) ||
		(again && is_abandoned(r, first, r->deadline_ns - min_u64(answer_timeout_ns(r), r->deadline_ns))) ||
		(r->nodes.len == 0 && wal_generation_open(wal_generation())))
		return false;
	r->kept = r->open;
	if (!open_connection(r, kind, has_once(r, first, end), r->deadline_ns)) {
		if (!r->kept)
			pause_relay(r);
		return true;
	}
	if (!relay_tell_cutoff(r, kind, deadline_in_silence(r))) {
		relay_close(r);
		pause_relay(r);
		return true;
	}
	r->heard_ns = now;
	r->next = first;
	r->end = end;
	r->sent = items[first].at;
	r->send_to = items[end - 1].at + items[end - 1].len;
	if (!send_requests(r, slice_buf(&r->requests), &r->sent, r->send_to))
		end_exchange(r, kind);
	return true;
}

/*
 * Has a quick request waited too long for a node of a shard that has further nodes? A probe shows that the node lives,
 * but not that this connection works. So a quick read then tries another node.
 */
static bool
is_overdue(const Relay *r, uint64_t now)
{
	return !has_time_for_slow_work(r) && now - r->heard_ns >= r->patience_ns && r->nodes.len > 0 &&
		   memchr(r->nodes.data, ',', r->nodes.len) != NULL;
}

/* Decides, after a wait in which no byte has come, whether the connection is to be closed. */
static bool
stops_waiting(Relay *r)
{
	uint64_t now = clock_mono_ns(), silent_ns;
	SilenceVerdict verdict;

	/* The other node was heard too recently to count as silent. */
	if (now - r->heard_ns < MS_NS * LOOK_MS)
		return false;
	verdict = relay_check_silence(r, now, &silent_ns);
	if (verdict != SILENCE_GIVE_UP && (silent_ns < MS_NS * GRACE_MS || now < deadline_in_silence(r)) &&
		(has_once(r, r->next, r->end) || (verdict != SILENCE_MOVE_READS && !is_overdue(r, now))))
		return false;
	r->patience_ns *= 2;
	/* If the destination is another shard, the retry goes to that shard's next node. */
	r->kept &= r->nodes.len == 0;
	return true;
}

/* Waits for the socket, and then both sends and receives, so that neither node waits for the other one to read. */
static void
go_on(Relay *r, const RelayKind *kind)
{
	int was = r->next;
	bool sends = r->sent < r->send_to;
	bool in_time = wait_for_socket(r, CONN_READ | (sends ? CONN_WRITE : 0), &r->deadline_ns);
	bool ok = !sends || (in_time && send_requests(r, slice_buf(&r->requests), &r->sent, r->send_to));

	/*
	 * Answers that have arrived count, even if the connection has closed after them, or if the wait for another relay
	 * has used up the time.
	 */
	if (ok) {
		size_t had = r->in.len - r->in_at;
		bool lives = relay_receive(r);

		ok = r->in.len - r->in_at > had
				 ? take_answers(r, kind) && lives
				 : in_time && lives && !is_abandoned(r, r->next, r->heard_ns) && !stops_waiting(r);
	}
	if (!ok || r->next == r->end) {
		end_exchange(r, kind);
	} else if (r->next > was) {
		/* Each answer renews the timeout, because many large ones take long. */
		r->heard_ns = r->alive_ns = clock_mono_ns();
		r->deadline_ns = r->heard_ns + answer_timeout_ns(r);
	}
}

/* ---- all requests of a relay ---------------------------------------------- */

void
relay_begin(Relay *r, const RelayKind *kind)
{
	if (r->end == 0)
		(void) begin_exchange(r, kind);
}

/* Is the item's state final, so that it will neither be answered nor sent again? */
static bool
is_settled(const Relay *r, const RelayItem *i)
{
	return i->state == RELAY_DONE || i->state == RELAY_LOST || (i->state == RELAY_REFUSED && r->end == 0);
}

RelayItem *
relay_next(Relay *r, const RelayKind *kind)
{
	int n;
	RelayItem *items = relay_items(r, &n);

	if (r->told == n)
		return NULL;
	if (r->told == r->next)
		buf_clear(&r->answers);
	while (!is_settled(r, &items[r->told])) {
		if (r->end > 0)
			go_on(r, kind);
		else if (!begin_exchange(r, kind))
			break;
	}
	return &items[r->told++];
}

Status
relay_add(Relay *r, size_t at, RelayItem item)
{
	if (r->items.buf.len == 0 || item.timeout_ms > r->timeout_ms)
		r->timeout_ms = item.timeout_ms;
	r->no_grace = item.no_grace && (r->items.buf.len == 0 || r->no_grace);
	item.at = at;
	item.len = r->requests.len - at;
	return buf_append(&r->items.buf, &item, sizeof item);
}

bool
relay_full(const Relay *r)
{
	return r->requests.len >= QUEUE_BYTES || ARRAY_COUNT(r->items) >= QUEUE_REQUESTS;
}

void
relay_clear(Relay *r)
{
	/* Close the connection, because answers still under way would be taken for those of later requests. */
	if (r->next < r->end)
		relay_close(r);
	r->told = r->next = r->end = 0;
	r->deadline_ns = r->full_since_ns = 0;
	r->full[0] = '\0';
	r->unsupported = false;
	buf_clear(&r->items.buf);
	buf_clear(&r->requests);
	buf_clear(&r->answers);
}

void
relay_shrink(Relay *r, size_t keep)
{
	Buf *all[] = { &r->items.buf, &r->requests, &r->answers };

	for (int i = 0; i < 3; i++)
		if (all[i]->cap > keep)
			buf_free(all[i]);
	if (r->in.cap > keep && r->in.len == r->in_at) {
		buf_free(&r->in);
		r->in_at = 0;
	}
}

void
relay_end(Relay *r)
{
	relay_close(r);
	relay_shrink(r, 0);
	buf_free(&r->nodes);
}

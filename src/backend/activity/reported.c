/*
 * reported.c - the table of the connections that gateways have reported (backend/reported.h).
 *
 * Shared memory without locks. A pool backend holds a row for a while, and renews that with each report. So the rows
 * of a process that was killed become free by themselves.
 */
#include "backend/reported.h"

#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>

#include "backend/users.h"
#include "common/config.h"
#include "common/hash.h"
#include "common/integer.h"
#include "ipc/nodestate.h"
#include "port/clock.h"
#include "replication/replstate.h"

#define HOLD_MS 10000
/* A gateway finds a new leader, and reports to it, within this time. */
#define FIRST_REPORTS_MS 2500
/* In Row.killed, this bit says that the gateway has closed the connection. */
#define IS_CLOSED (UINT64_C(1) << 63)
#define TIME_BITS 40
#define TIME_MASK ((UINT64_C(1) << TIME_BITS) - 1)
/* The room for an encoded connection. The texts beside its name are cut to fit. */
#define ROW_BYTES 520
#define SHORT_TEXT_BYTES 24

typedef struct Row {
	/* The holder's token, and in TIME_MASK the time in ms until which it holds the row. Any pool backend swaps it. */
	_Atomic uint64_t hold;
	/* The id of a connection that has to be closed. Any backend writes it. */
	_Atomic uint64_t killed;
	/* The holder writes all other fields. `changes` is odd while it does. */
	_Atomic uint32_t changes;
	_Atomic uint32_t user_hash;
	Credential credential;
	uint16_t len;
	uint8_t bytes[ROW_BYTES];
} Row;

typedef struct Table {
	/* The newest term in which this node was seen to lead, and in TIME_MASK since when. Any backend swaps it. */
	_Atomic uint64_t leads;
	/* Pool backends write these three. */
	_Atomic uint64_t gateway_heard_ms, tokens;
	_Atomic uint32_t high_water;
	uint32_t capacity;
	Row row[];
} Table;

/* An entry of Reporter.rows. */
typedef struct HeldRow {
	/* The connection's id. It must come first, as the key of common/key_table.h. */
	Slice id;
	Row *row;
	uint64_t hold, round;
	/* True once an answer has told the gateway to close the connection. */
	bool is_told;
} HeldRow;

static Table *table;

size_t
reported_shmem_size(void)
{
	return sizeof *table + (size_t) config.max_connections * sizeof(Row);
}

Status
reported_shmem_init(void *mem)
{
	table = mem;
	/* After a crash, only the rows that were in use are cleared, because the others have taken no memory. */
	memset(table, 0,
		   sizeof *table +
			   min_u64(atomic_load(&table->high_water), (uint64_t) config.max_connections) * sizeof(Row));
	table->capacity = (uint32_t) config.max_connections;
	return ST_OK;
}

Growing
reported_memory(void)
{
	return (Growing){ .memory = slice_of(table->row, table->capacity * sizeof(Row)),
					  .used = atomic_load(&table->high_water) * sizeof(Row) };
}

/* ---- the encoding */

static Status
put_number(Buf *out, uint64_t n)
{
	uint8_t bytes[10];

	return buf_append(out, bytes, (size_t) (put_varint(bytes, n) - bytes));
}

static Status
put_text(Buf *out, const char *text, size_t most)
{
	size_t len = strnlen(text, most);

	KV_TRY(put_number(out, len));
	return buf_append(out, text, len);
}

Status
reported_encode(Buf *out, const ListedConnection *c)
{
	const Activity *a = &c->view.is;
	const RespClientEntry *e = &c->entry;
	const uint64_t numbers[] = { a->id,
								 c->view.age_ms,
								 c->view.idle_ms,
								 a->requests,
								 a->bytes_in,
								 a->bytes_out,
								 a->waits_for,
								 (uint32_t) e->database,
								 (uint32_t) e->version,
								 (uint32_t) e->queued + 1,
								 (uint32_t) e->watched,
								 e->subscriptions[0],
								 e->subscriptions[1],
								 e->subscriptions[2],
								 e->redirect,
								 (uint64_t) (e->tracks | e->bcasts << 1 | e->no_touch << 2 |
											 e->blocked << 3) };

	for (size_t i = 0; i < sizeof numbers / sizeof *numbers; i++)
		KV_TRY(put_number(out, numbers[i]));
	KV_TRY(put_text(out, a->user, USER_NAME_MAX));
	KV_TRY(put_text(out, a->address, sizeof a->address));
	KV_TRY(put_text(out, a->name, ACTIVITY_NAME_BYTES));
	KV_TRY(put_text(out, c->view.command, SHORT_TEXT_BYTES));
	KV_TRY(put_text(out, a->text[ACTIVITY_LIBRARY], ACTIVITY_TEXT_BYTES));
	return put_text(out, a->text[ACTIVITY_LIBRARY_VERSION], SHORT_TEXT_BYTES);
}

/* The text comes from a gateway, and goes to terminals and to the lines of CLIENT LIST. */
static void
read_text(Reader *in, char *out, size_t size)
{
	Slice text = read_bytes(in, read_varint(in));
	size_t len = min_u64(text.len, size - 1);

	for (size_t i = 0; i < len; i++)
		out[i] = (char) (text.data[i] > ' ' && text.data[i] <= '~' ? text.data[i] : '_');
	out[len] = '\0';
}

static int
read_small(Reader *in)
{
	return (int) min_u64(read_varint(in), INT32_MAX);
}

bool
reported_decode(Reader *in, ListedConnection *out)
{
	Activity *a = &out->view.is;
	RespClientEntry *e = &out->entry;
	uint64_t now_ns = clock_mono_ns(), flags;

	*out = (ListedConnection){ .view = { .seat = -1, .is = { .fd = -1, .protocol = "redis" } } };
	e->id = a->id = read_varint(in);
	out->view.age_ms = min_u64(read_varint(in), TIME_MASK);
	out->view.idle_ms = min_u64(read_varint(in), TIME_MASK);
	a->connected_ns = now_ns - min_u64(now_ns, out->view.age_ms * MS_NS);
	a->requests = read_varint(in) & INT64_MAX;
	a->bytes_in = read_varint(in) & INT64_MAX;
	a->bytes_out = read_varint(in) & INT64_MAX;
	a->waits_for = (WaitsFor) min_u64(read_varint(in), WAITS_FOR_SERVER);
	e->database = read_small(in);
	e->version = read_small(in);
	e->queued = read_small(in) - 1;
	e->watched = read_small(in);
	for (int kind = 0; kind < SEAT_SUBSCRIPTION_KINDS; kind++)
		e->subscriptions[kind] = (uint32_t) read_small(in);
	e->redirect = read_varint(in) & INT64_MAX;
	flags = read_varint(in);
	e->tracks = (flags & 1) != 0;
	e->bcasts = (flags & 2) != 0;
	e->no_touch = (flags & 4) != 0;
	e->blocked = (flags & 8) != 0;
	read_text(in, a->user, sizeof a->user);
	read_text(in, a->address, sizeof a->address);
	read_text(in, a->name, sizeof a->name);
	read_text(in, out->view.command, sizeof out->view.command);
	read_text(in, a->text[ACTIVITY_LIBRARY], sizeof a->text[0]);
	read_text(in, a->text[ACTIVITY_LIBRARY_VERSION], sizeof a->text[0]);
	return reader_ok(in) && a->id >= REPORTED_ID_MIN && a->id < 2 * REPORTED_ID_MIN;
}

/* ---- a reporter's rows */

static bool
is_held(uint64_t hold, uint64_t now_ms)
{
	return (hold & TIME_MASK) > now_ms;
}

static uint32_t
count_rows_of(uint32_t user_hash, uint64_t now_ms)
{
	uint32_t n = 0, end = atomic_load(&table->high_water);

	for (const Row *row = table->row; row < table->row + end; row++)
		n += is_held(atomic_load(&row->hold), now_ms) && atomic_load(&row->user_hash) == user_hash;
	return n;
}

static bool
swap_hold(HeldRow *h, Row *row, uint64_t before, uint64_t hold)
{
	if (!atomic_compare_exchange_strong(&row->hold, &before, hold))
		return false;
	h->row = row;
	h->hold = hold;
	return true;
}

/* The search continues where it has ended during this report, so a report passes over the table only once. */
static void
take_free_row(Reporter *r, HeldRow *h, uint32_t user_hash, uint64_t now_ms)
{
	uint64_t hold = (atomic_fetch_add(&table->tokens, 1) << TIME_BITS) | (now_ms + HOLD_MS);
	uint32_t most = users_ask_login(identity()) ? table->capacity / 8 : table->capacity - table->capacity / 4;

	if (r->searched == 0)
		r->of_user = count_rows_of(user_hash, now_ms);
	r->searched = r->of_user < most ? r->searched : table->capacity;
	while (h->row == NULL && r->searched < table->capacity) {
		Row *row = &table->row[r->searched++];
		uint64_t before = atomic_load(&row->hold);

		if (!is_held(before, now_ms) && swap_hold(h, row, before, hold))
			atomic_store(&row->killed, 0);
	}
	if (h->row == NULL)
		return;
	r->of_user++;
	for (uint32_t end = atomic_load(&table->high_water);
		 end < r->searched && !atomic_compare_exchange_weak(&table->high_water, &end, r->searched);)
		continue;
}

/* Gives the connection the user and the host of my_client. Only the port is the gateway's word. */
static void
attribute_to_my_client(Activity *a)
{
	const char *link = my_client->activity->address, *host_end = strrchr(link, ':');
	const char *port = strrchr(a->address, ':');
	unsigned long number = port != NULL ? strtoul(port + 1, NULL, 10) : 0;

	(void) snprintf(a->address, sizeof a->address, "%.*s:%u",
					(int) (host_end != NULL ? (size_t) (host_end - link) : strlen(link)), link,
					(unsigned) (uint16_t) number);
	memcpy(a->user, identity()->user, sizeof a->user);
}

static Status
write_row(Row *row, ListedConnection c, uint32_t user_hash)
{
	Buf bytes = { 0 };
	Status st;

	attribute_to_my_client(&c.view.is);
	st = reported_encode(&bytes, &c);
	if (st == ST_OK && bytes.len > ROW_BYTES) {
		memset(c.view.is.text, 0, sizeof c.view.is.text);
		buf_clear(&bytes);
		st = reported_encode(&bytes, &c);
	}
	atomic_fetch_or(&row->changes, 1);
	atomic_store(&row->user_hash, user_hash);
	row->credential = identity()->credential;
	row->len = (uint16_t) (st == ST_OK ? min_u64(bytes.len, ROW_BYTES) : 0);
	if (row->len > 0)
		memcpy(row->bytes, bytes.data, row->len);
	atomic_fetch_add(&row->changes, 1);
	buf_free(&bytes);
	return st;
}

Status
reported_put(Reporter *r, const ListedConnection *c)
{
	const uint64_t *id = &c->view.is.id;
	uint64_t now_ms = clock_mono_ms();
	uint32_t user_hash =
		(uint32_t) hash64(identity()->user, strlen(identity()->user), users_ask_login(identity()));
	HeldRow *h;

	r->rows.entry_size = sizeof *h;
	h = key_table_entry(&r->rows, slice_of(id, sizeof *id));
	if (h == NULL)
		return ST_OUT_OF_MEMORY;
	if (h->row != NULL && !swap_hold(h, h->row, h->hold, (h->hold & ~TIME_MASK) | (now_ms + HOLD_MS)))
		h->row = NULL;
	if (h->row == NULL)
		take_free_row(r, h, user_hash, now_ms);
	if (h->row == NULL) {
		key_table_remove(&r->rows, h);
		return ST_OK;
	}
	h->round = r->round;
	return write_row(h->row, *c, user_hash);
}

/* Empties the row. It stays held for the rest of its time, so that all who wait for the close can see that. */
static void
confirm_close(HeldRow *h, uint64_t id)
{
	if (!swap_hold(h, h->row, h->hold, (h->hold & ~TIME_MASK) | (clock_mono_ms() + HOLD_MS)))
		return;
	atomic_store(&h->row->user_hash, 0);
	atomic_store(&h->row->killed, id | IS_CLOSED);
}

/* A marked connection that is missing may only have changed its login, so the gateway is told of it, too. */
Status
reported_end_round(Reporter *r, Buf *killed)
{
	for (size_t i = r->rows.n; i-- > 0;) {
		HeldRow *h = key_table_at(&r->rows, i);
		bool is_named = h->round == r->round, is_marked;
		uint8_t bytes[8];
		uint64_t id;

		memcpy(&id, h->id.data, sizeof id);
		is_marked = atomic_load(&h->row->killed) == id;
		if (is_marked && (is_named || !h->is_told)) {
			put_u64(bytes, id);
			KV_TRY(buf_append(killed, bytes, sizeof bytes));
			h->is_told = true;
		} else if (!is_named) {
			if (is_marked)
				confirm_close(h, id);
			else
				(void) swap_hold(h, h->row, h->hold, 0);
			key_table_remove(&r->rows, h);
		}
	}
	r->round++;
	r->searched = 0;
	return ST_OK;
}

void
reported_leave(Reporter *r)
{
	for (size_t i = 0; i < r->rows.n; i++) {
		HeldRow *h = key_table_at(&r->rows, i);

		(void) swap_hold(h, h->row, h->hold, 0);
	}
	key_table_free(&r->rows);
}

/* ---- any backend */

static bool
read_row(const Row *row, uint64_t now_ms, ListedConnection *out)
{
	for (int tries = 0; tries < 1000 && is_held(atomic_load(&row->hold), now_ms); tries++) {
		uint32_t before = atomic_load(&row->changes);
		uint8_t bytes[ROW_BYTES];
		const Credential credential = row->credential;
		Reader in = reader_of(bytes, min_u64(row->len, ROW_BYTES));

		memcpy(bytes, row->bytes, sizeof bytes);
		atomic_thread_fence(memory_order_acquire);
		if (before % 2 != 0 || atomic_load(&row->changes) != before)
			continue;
		if ((atomic_load(&row->killed) & IS_CLOSED) != 0 || !reported_decode(&in, out))
			return false;
		out->view.is.credential = credential;
		return true;
	}
	return false;
}

static int
by_id_and_user(const void *a, const void *b)
{
	const Activity *x = &((const ListedConnection *) a)->view.is,
				   *y = &((const ListedConnection *) b)->view.is;

	return x->id != y->id ? (x->id > y->id) - (x->id < y->id) : strcmp(x->user, y->user);
}

/* Returns true if `earlier` is the same connection, as it was reported before its login or on another link. */
static bool
is_replaced_by(const ListedConnection *earlier, const ListedConnection *c)
{
	return earlier->view.is.id == c->view.is.id &&
		   (earlier->view.is.user[0] == '\0' || by_id_and_user(earlier, c) == 0);
}

Status
reported_list(ListedConnections *out)
{
	size_t first = ARRAY_COUNT(*out), n = first;
	uint64_t now_ms = clock_mono_ms();
	ListedConnection c;

	for (uint32_t i = 0, end = atomic_load(&table->high_water); i < end; i++)
		if (read_row(&table->row[i], now_ms, &c))
			KV_TRY(buf_append(&out->buf, &c, sizeof c));
	if (ARRAY_COUNT(*out) == first)
		return ST_OK;
	qsort(out->items + first, ARRAY_COUNT(*out) - first, sizeof c, by_id_and_user);
	for (size_t i = first; i < ARRAY_COUNT(*out); i++) {
		n -= n > first && is_replaced_by(&out->items[n - 1], &out->items[i]);
		out->items[n++] = out->items[i];
	}
	out->buf.len = n * sizeof c;
	return ST_OK;
}

/* A gateway may claim the id of another user's connection, so the user has to match, too. */
Status
reported_kill(const ListedConnections *victims, KillMarks *marks)
{
	uint32_t end = ARRAY_COUNT(*victims) > 0 ? atomic_load(&table->high_water) : 0;
	uint64_t now_ms = clock_mono_ms();
	ListedConnection c;

	for (Row *row = table->row; row < table->row + end; row++) {
		uint64_t before = atomic_load(&row->killed);

		if (!read_row(row, now_ms, &c) ||
			bsearch(&c, victims->items, ARRAY_COUNT(*victims), sizeof c, by_id_and_user) == NULL)
			continue;
		(void) atomic_compare_exchange_strong(&row->killed, &before, c.view.is.id);
		KV_TRY(buf_append(&marks->buf, &(KillMark){ c.view.is.id, (uint32_t) (row - table->row) },
						  sizeof(KillMark)));
	}
	return ST_OK;
}

KillProgress
reported_kill_progress(const KillMarks *marks)
{
	KillProgress progress = KILL_DONE;

	for (size_t i = 0; i < ARRAY_COUNT(*marks); i++) {
		const Row *row = &table->row[marks->items[i].row];
		uint64_t killed = atomic_load(&row->killed), id = marks->items[i].id;

		if (killed == id && is_held(atomic_load(&row->hold), clock_mono_ms()))
			return KILL_WAITS;
		if (killed != (id | IS_CLOSED))
			progress = KILL_LOST;
	}
	return progress;
}

/* Returns since when this node leads, as far as this table has noticed. REQUIRES that it does. */
static uint64_t
note_leading(void)
{
	uint64_t term = atomic_load(&nodestate()->term) << TIME_BITS, before = atomic_load(&table->leads);

	if (before == 0 || (before & ~TIME_MASK) != term)
		(void) atomic_compare_exchange_strong(&table->leads, &before, term | clock_mono_ms());
	return atomic_load(&table->leads) & TIME_MASK;
}

bool
reported_is_incomplete(void)
{
	return reported_may_exist() && clock_mono_ms() < note_leading() + FIRST_REPORTS_MS;
}

void
reported_hear_gateway(void)
{
	atomic_store(&table->gateway_heard_ms, clock_mono_ms());
	if (replstate_may_lead())
		(void) note_leading();
}

bool
reported_may_exist(void)
{
	uint64_t heard_ms = atomic_load(&table->gateway_heard_ms);

	return heard_ms != 0 && clock_mono_ms() < heard_ms + HOLD_MS;
}

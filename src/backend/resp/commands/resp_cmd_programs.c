/*
 * resp_cmd_programs.c - KVD PROGRAMS: the leader's list of the connections behind gateways (resp_programs.h).
 *
 * A gateway sends REPORT, or KVD ANONYMOUS without a login. A node or a gateway whose client lists or
 * closes connections sends LIST or KILL with that client's login, so the leader decides what the client may see and
 * close. doc/dev/gateway.md has the formats.
 */
#include <stdio.h>
#include <stdlib.h>

#include "backend/counters.h"
#include "backend/password_use.h"
#include "backend/resp.h"
#include "backend/sleep.h"
#include "backend/users.h"
#include "cluster/resp_forward.h"
#include "common/hash.h"
#include "common/integer.h"
#include "common/redis_wire.h"
#include "resp_answer.h"
#include "resp_programs.h"
#include "syntax/resp_word.h"

/* The answer to LIST and KILL begins with a byte of these flags, and u64 BehindGateways.ended. */
enum { REACHES_ALL = 1, IS_UNCONFIRMED = 2 };
#define HEAD_BYTES 9
/* KILL waits this long for the gateways, which is less than its asker's RESP_PATIENCE_MS. */
#define KILL_NS (8000 * MS_NS)
#define KILL_LOOK_MS 20
#define FIRST_FILTER 4
#define FILTERS_MAX 16
/* Connections are often listed during an outage, so a leader that has been silent for this long is not asked. */
#define SILENT_MS 500

typedef struct Killing {
	/* A hash of the request's words. A parked request may be refused before it continues, and leave this behind. */
	uint64_t request;
	uint64_t until_ns;
	bool has_marked;
	KillMarks marks;
	BehindGateways found;
} Killing;

/* ---- at the leader */

static void
end_killing(RespClient *k)
{
	if (k->killing != NULL)
		buf_free(&k->killing->marks.buf);
	free(k->killing);
	k->killing = NULL;
}

void
resp_programs_end(RespClient *k)
{
	end_killing(k);
	if (k->reporter == NULL)
		return;
	reported_leave(k->reporter);
	free(k->reporter);
	k->reporter = NULL;
}

static Status
take_rows(Reporter *reporter, const RespRequest *r, int first)
{
	for (int i = first; i < r->n; i++) {
		Reader in = reader_of(r->arg[i].data, r->arg[i].len);
		ListedConnection c;

		if (!reported_decode(&in, &c))
			return status_fail(ST_BAD_REQUEST, "the report of a gateway is malformed");
		KV_TRY(reported_put(reporter, &c));
	}
	return ST_OK;
}

/* Takes a report whose connections begin at the word `first`, after MORE or LAST. */
static Status
take_report(RespClient *k, const RespRequest *r, int first, Buf *answer)
{
	if (!k->client.link.of_gateway || !k->client.pooled || r->n < first)
		return status_fail(ST_BAD_REQUEST, "only a gateway reports its connections");
	if (identity()->login != LOGIN_NONE)
		KV_TRY(permissions_login_valid());
	if (k->reporter == NULL && (k->reporter = calloc(1, sizeof *k->reporter)) == NULL)
		return status_fail(ST_OUT_OF_MEMORY, "no memory for the connections of a gateway");
	k->client.link.holds_report = true;
	KV_TRY(take_rows(k->reporter, r, first));
	if (r->n > first)
		password_use_record(&identity()->credential);
	return resp_is_word(r->arg[first - 1], "last") ? reported_end_round(k->reporter, answer) : ST_OK;
}

static Status
begin_killing(RespClient *k, const Slice *word, size_t n)
{
	uint64_t request = 0;

	for (size_t i = 0; i < n; i++)
		request = hash64(word[i].data, word[i].len, request);
	if (k->killing != NULL && k->killing->request == request)
		return ST_OK;
	end_killing(k);
	if ((k->killing = malloc(sizeof *k->killing)) == NULL)
		return status_fail(ST_OUT_OF_MEMORY, "no memory to close the connections of gateways");
	*k->killing = (Killing){ .request = request, .until_ns = clock_mono_ns() + KILL_NS };
	return ST_OK;
}

/* Marks the connections, unless that is done, and says how far their gateways are. */
static Status
advance_kill(Killing *x, const Slice *filters, size_t n, uint64_t asker, KillProgress *progress)
{
	if (!x->has_marked && replstate_may_lead() && !reported_is_incomplete()) {
		KV_TRY(resp_client_kill_reported(filters, n, asker, &x->found, &x->marks));
		x->has_marked = true;
	}
	*progress = x->has_marked ? reported_kill_progress(&x->marks) : KILL_WAITS;
	/* A former leader's client waits for the next leader, which it then asks. */
	if (*progress == KILL_LOST && !replstate_may_lead())
		*progress = KILL_WAITS;
	return ST_OK;
}

/* Waits until the gateways have closed the connections. Only a client of the pool can be parked for that. */
static Status
kill_and_wait(RespClient *k, const Slice *word, size_t n, BehindGateways *out)
{
	KillProgress progress;
	uint64_t asker;

	if (!integer_parse_u64(word[3], &asker))
		return status_fail(ST_BAD_REQUEST, "syntax error");
	/* A transaction cannot wait, so it leaves those connections alone, as at a follower. */
	if (k->txn != NULL)
		return ST_OK;
	KV_TRY(begin_killing(k, word, n));
	for (;;) {
		KV_TRY(advance_kill(k->killing, word + FIRST_FILTER, n - FIRST_FILTER, asker, &progress));
		if (progress != KILL_WAITS || clock_mono_ns() >= k->killing->until_ns)
			break;
		if (k->client.pooled)
			return client_park_for_ms(&k->client, KILL_LOOK_MS);
		KV_TRY(client_check_wait(false));
		clock_nap_us(KILL_LOOK_MS * 1000);
	}
	*out = k->killing->found;
	out->is_unconfirmed = progress != KILL_DONE;
	return ST_OK;
}

/* Makes the answer to LIST or KILL from this node's own table. */
static Status
answer_here(RespClient *k, const Slice *word, size_t n, Buf *answer)
{
	BehindGateways found = { 0 };

	KV_TRY(buf_set(answer, slice_of((const uint8_t[HEAD_BYTES]){ 0 }, HEAD_BYTES)));
	if (n == 3 && resp_is_word(word[2], "list"))
		KV_TRY(op_reported_connections(&found, answer));
	else if (n > FIRST_FILTER && resp_is_word(word[2], "kill"))
		KV_TRY(kill_and_wait(k, word, n, &found));
	else
		return status_fail(ST_BAD_REQUEST, "syntax error");
	answer->data[0] =
		(uint8_t) ((found.reaches_all ? REACHES_ALL : 0) | (found.is_unconfirmed ? IS_UNCONFIRMED : 0));
	put_u64(answer->data + 1, found.ended);
	return ST_OK;
}

/* ---- anywhere */

static bool
is_asked_as_leader(const RespClient *k)
{
	return k->router.from_node || k->client.link.of_gateway;
}

static bool
may_ask_leader(const RespClient *k)
{
	ReplView v;

	replstate_view(&v);
	return k->txn == NULL && !is_asked_as_leader(k) && route_to_leader(&k->router, false) && v.leader != 0 &&
		   (users_are_remote() || (reported_may_exist() && clock_mono_ms() < v.leader_heard_ms + SILENT_MS));
}

/* An older leader does not know the request, and a refusal is repeated by the check for this node's connections. */
static Status
ask_leader(RespClient *k, const Slice *word, size_t n, Buf *answer)
{
	Buf request = { 0 };
	Slice got = { 0 };
	RedisValue v;
	bool elected;
	Status st = redis_put_command(&request, word, n);

	if (st == ST_OK)
		st = resp_ask_leader(k, slice_buf(&request), 1, &got, &elected);
	buf_free(&request);
	KV_TRY(st);
	return slice_has_prefix(got, slice_str("$")) && redis_take(&got, &v) == ST_OK ? buf_set(answer, v.text)
																				  : ST_OK;
}

/* Leaves the answer to LIST or KILL in k->held. It is empty if nobody could be asked. */
static Status
find_answer(RespClient *k, const Slice *word, size_t n)
{
	Status st = ST_OK;

	buf_clear(&k->held);
	op_end_read(&k->client);
	if (route_is_asking(&k->router) || may_ask_leader(k))
		st = ask_leader(k, word, n, &k->held);
	else if (!replstate_may_lead() && n > FIRST_FILTER && is_asked_as_leader(k))
		st = replstate_not_leader();
	else if (replstate_may_lead() || k->killing != NULL)
		st = answer_here(k, word, n, &k->held);
	if (!status_is_interruption(st))
		end_killing(k);
	return st;
}

static BehindGateways
decode_answer(Slice answer)
{
	if (answer.len < HEAD_BYTES)
		return (BehindGateways){ 0 };
	return (BehindGateways){ (answer.data[0] & REACHES_ALL) != 0, (answer.data[0] & IS_UNCONFIRMED) != 0,
							 get_u64(answer.data + 1), slice_after(answer, HEAD_BYTES) };
}

Status
resp_programs_list(RespClient *k, BehindGateways *out)
{
	const Slice word[] = { slice_str("KVD"), slice_str("PROGRAMS"), slice_str("LIST") };
	Status st = find_answer(k, word, sizeof word / sizeof *word);

	*out = decode_answer(st == ST_OK ? slice_buf(&k->held) : slice_of(NULL, 0));
	return status_is_interruption(st) || st == ST_CLOSED ? st : ST_OK;
}

Status
resp_programs_kill(RespClient *k, const Slice *filters, size_t n, BehindGateways *out)
{
	char asker[24];
	Slice word[FIRST_FILTER + FILTERS_MAX] = { slice_str("KVD"), slice_str("PROGRAMS"), slice_str("KILL") };
	Status st;

	if (n > FILTERS_MAX)
		return status_fail(ST_BAD_REQUEST, "syntax error");
	(void) snprintf(asker, sizeof asker, "%llu", (unsigned long long) client_number());
	word[3] = slice_str(asker);
	memcpy(word + FIRST_FILTER, filters, n * sizeof *filters);
	st = find_answer(k, word, FIRST_FILTER + n);
	*out = decode_answer(st == ST_OK ? slice_buf(&k->held) : slice_of(NULL, 0));
	return st == ST_DENIED || st == ST_LOGIN_NEEDED ? ST_OK : st;
}

Status
resp_behind_gateways(Client *host, uint64_t kill_id, Buf *room, BehindGateways *out)
{
	char id[24];
	int digits = snprintf(id, sizeof id, "%llu", (unsigned long long) kill_id);
	const Slice word[] = { slice_str("KVD"), slice_str("PROGRAMS"), slice_str(kill_id != 0 ? "KILL" : "LIST"),
						   slice_str("0"),   slice_str("ID"),       slice_of(id, (size_t) digits) };
	Buf request = { 0 };
	Slice got;
	RedisValue v;
	Status st;

	*out = (BehindGateways){ 0 };
	if (!reported_may_exist())
		return ST_OK;
	if (host->pooled)
		return client_require_backend(host);
	st = redis_put_command(&request, word, kill_id != 0 ? 6 : 3);
	if (st == ST_OK)
		st = resp_embedded_call(host, 0, slice_buf(&request), TXN_ANSWERS_MAX, room);
	buf_free(&request);
	got = slice_buf(room);
	if (st == ST_OK && slice_has_prefix(got, slice_str("$")) && redis_take(&got, &v) == ST_OK)
		*out = decode_answer(v.text);
	return st;
}

static Status
cmd_kvd_programs(RespClient *k, const RespRequest *r)
{
	Status st;

	buf_clear(&k->held);
	op_end_read(&k->client);
	st = resp_is_word(r->arg[2], "report") ? take_report(k, r, 4, &k->held)
										   : find_answer(k, r->arg, (size_t) r->n);
	return st == ST_OK ? resp_bulk(k, slice_buf(&k->held)) : resp_refuse(k, st);
}

static Status
cmd_kvd_anonymous(RespClient *k, const RespRequest *r)
{
	Status st;

	buf_clear(&k->held);
	st = take_report(k, r, 3, &k->held);
	return st == ST_OK ? resp_bulk(k, slice_buf(&k->held)) : resp_refuse(k, st);
}

const RespCommand resp_programs_commands[] = {
	{ "kvd|anonymous", cmd_kvd_anonymous, -3, RESP_ALONE | RESP_NO_MULTI | RESP_BEFORE_LOGIN | RESP_OF_NODES,
	  ACCESS_FREE, RESP_NO_KEYS, PROTO_PING, "cluster", "MORE|LAST [argument ...]",
	  "Keeps the connections behind a gateway that have no valid login." },
	{ "kvd|programs", cmd_kvd_programs, -3, RESP_ALONE | RESP_ADMIN | RESP_NO_MULTI, ACCESS_OWN, RESP_NO_KEYS,
	  PROTO_PING, "cluster", "REPORT|LIST|KILL [argument ...]",
	  "Keeps, lists and closes the connections behind gateways, for other nodes and gateways." },
	{ 0 },
};

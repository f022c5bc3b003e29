/*
 * resp_cmd_programs.c - KVD PROGRAMS: the leader's list of the connections behind gateways (resp_programs.h).
 *
 * A gateway sends REPORT. A node or a gateway whose client lists or closes connections sends LIST or KILL with that
 * client's login, so the leader decides what the client may see and close. doc/dev/gateway.md has the formats.
 */
#include <stdio.h>
#include <stdlib.h>

#include "backend/counters.h"
#include "backend/password_use.h"
#include "backend/resp.h"
#include "backend/users.h"
#include "cluster/resp_forward.h"
#include "common/integer.h"
#include "common/redis_wire.h"
#include "resp_answer.h"
#include "resp_programs.h"
#include "syntax/resp_word.h"

/* The answer to LIST and KILL begins with u8 BehindGateways.reaches_all and u64 BehindGateways.ended. */
#define HEAD_BYTES 9
#define FIRST_FILTER 4
#define FILTERS_MAX 16
/* Connections are often listed during an outage, so a leader that has been silent for this long is not asked. */
#define SILENT_MS 500

/* ---- at the leader */

void
resp_programs_end(RespClient *k)
{
	if (k->reporter == NULL)
		return;
	reported_leave(k->reporter);
	free(k->reporter);
	k->reporter = NULL;
}

static Status
take_rows(Reporter *reporter, const RespRequest *r, Buf *killed)
{
	for (int i = 4; i < r->n; i++) {
		Reader in = reader_of(r->arg[i].data, r->arg[i].len);
		ListedConnection c;
		uint8_t id[8];
		bool is_killed;

		if (!reported_decode(&in, &c))
			return status_fail(ST_BAD_REQUEST, "the report of a gateway is malformed");
		KV_TRY(reported_put(reporter, &c, &is_killed));
		put_u64(id, c.view.is.id);
		KV_TRY(buf_append(killed, id, is_killed ? sizeof id : 0));
	}
	return ST_OK;
}

static Status
take_report(RespClient *k, const RespRequest *r, Buf *answer)
{
	if (!k->client.link.of_gateway || !k->client.pooled || r->n < 4)
		return status_fail(ST_BAD_REQUEST, "only a gateway reports its connections");
	KV_TRY(permissions_login_valid());
	if (k->reporter == NULL && (k->reporter = calloc(1, sizeof *k->reporter)) == NULL)
		return status_fail(ST_OUT_OF_MEMORY, "no memory for the connections of a gateway");
	KV_TRY(take_rows(k->reporter, r, answer));
	if (r->n > 4)
		password_use_record(&identity()->credential);
	if (resp_is_word(r->arg[3], "last"))
		reported_end_round(k->reporter);
	return ST_OK;
}

/* Makes the answer to LIST or KILL from this node's own table. */
static Status
answer_here(const Slice *word, size_t n, Buf *answer)
{
	BehindGateways found = { 0 };
	uint64_t asker;

	KV_TRY(buf_set(answer, slice_of((const uint8_t[HEAD_BYTES]){ 0 }, HEAD_BYTES)));
	if (n == 3 && resp_is_word(word[2], "list"))
		KV_TRY(op_reported_connections(&found, answer));
	else if (n > FIRST_FILTER && resp_is_word(word[2], "kill") && integer_parse_u64(word[3], &asker))
		KV_TRY(resp_client_kill_reported(word + FIRST_FILTER, n - FIRST_FILTER, asker, &found));
	else
		return status_fail(ST_BAD_REQUEST, "syntax error");
	answer->data[0] = found.reaches_all;
	put_u64(answer->data + 1, found.ended);
	return ST_OK;
}

/* ---- anywhere */

static bool
may_ask_leader(const RespClient *k)
{
	ReplView v;

	replstate_view(&v);
	return k->txn == NULL && !k->router.from_node && !k->client.link.of_gateway &&
		   route_to_leader(&k->router, false) && v.leader != 0 &&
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
	buf_clear(&k->held);
	op_end_read(&k->client);
	if (route_is_asking(&k->router) || may_ask_leader(k))
		return ask_leader(k, word, n, &k->held);
	return replstate_may_lead() ? answer_here(word, n, &k->held) : ST_OK;
}

static BehindGateways
decode_answer(Slice answer)
{
	if (answer.len < HEAD_BYTES)
		return (BehindGateways){ 0 };
	return (BehindGateways){ answer.data[0] != 0, get_u64(answer.data + 1), slice_after(answer, HEAD_BYTES) };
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
	st = resp_is_word(r->arg[2], "report") ? take_report(k, r, &k->held)
										   : find_answer(k, r->arg, (size_t) r->n);
	return st == ST_OK ? resp_bulk(k, slice_buf(&k->held)) : resp_refuse(k, st);
}

const RespCommand resp_programs_commands[] = {
	{ "kvd|programs", cmd_kvd_programs, -3, RESP_ALONE | RESP_ADMIN | RESP_NO_MULTI, ACCESS_OWN, RESP_NO_KEYS,
	  PROTO_PING, "cluster", "REPORT|LIST|KILL [argument ...]",
	  "Keeps, lists and closes the connections behind gateways, for other nodes and gateways." },
	{ 0 },
};

/*
 * resp_cmd_client.c - CLIENT: the connection as others see it.
 */
#include "backend/audit.h"
#include "common/integer.h"
#include "port/clock.h"
#include "resp_answer.h"
#include "resp_commands.h"
#include "resp_roster.h"
#include "resp_word.h"

static Status
cmd_client_id(RespClient *k, const RespRequest *r)
{
	(void) r;
	return resp_int(k, (int64_t) client_number());
}

static Status
cmd_client_getname(RespClient *k, const RespRequest *r)
{
	(void) r;
	return k->name.len == 0 ? resp_null(k) : resp_bulk(k, slice_buf(&k->name));
}

static Status
cmd_client_reply(RespClient *k, const RespRequest *r)
{
	if (resp_is_word(r->arg[2], "on")) {
		k->reply = REPLY_ON;
		return resp_ok(k);
	}
	if (resp_is_word(r->arg[2], "off"))
		k->reply = REPLY_OFF;
	else if (!resp_is_word(r->arg[2], "skip"))
		return resp_error(k, "ERR syntax error");
	else if (k->reply != REPLY_OFF)
		k->reply = REPLY_SKIP_NEXT;
	return ST_OK;
}

static Status
cmd_client_no_evict(RespClient *k, const RespRequest *r)
{
	if (resp_is_word(r->arg[2], "on") || resp_is_word(r->arg[2], "off"))
		return resp_ok(k);
	return resp_error(k, "ERR syntax error");
}

/* ---- CLIENT INFO, LIST ---------------------------------------------------- */

/* One line, as programs take it apart: name=value, separated by blanks. */
static Status
put_card(const RespCard *c, Buf *b)
{
	static const char *const flags[] = { "N", "t", "b", "bt", "P", "Pt", "Pb", "Pbt" };
	const uint32_t *n = c->subscriptions;
	uint64_t now = clock_wall_ms();

	return buf_printf(
		b,
		"id=%llu addr=%s name=%s age=%llu flags=%s db=%d sub=%u psub=%u ssub=%u multi=-1 user=%s resp=%d\n",
		(unsigned long long) c->id, c->address, c->name,
		(unsigned long long) (now > c->since_ms ? (now - c->since_ms) / 1000 : 0),
		flags[4 * resp_card_subscribes(c) + 2 * c->blocked + c->tracks], c->database, n[TO_CHANNEL],
		n[TO_PATTERN], n[TO_SHARD_CHANNEL], c->user, c->version);
}

static Status
answer_lines(RespClient *k, Status st, Buf *b)
{
	st = st == ST_OK ? resp_verbatim(k, slice_buf(b)) : resp_refuse(k, st);
	buf_free(b);
	return st;
}

static Status
cmd_client_info(RespClient *k, const RespRequest *r)
{
	Buf b = { 0 };
	RespCard c;

	(void) r;
	resp_roster_enter(k);
	return answer_lines(k, my_seat >= 0 && resp_roster_read(my_seat, &c) ? put_card(&c, &b) : ST_OK, &b);
}

static bool
is_of_type(const RespCard *c, Slice type)
{
	return resp_is_word(type, resp_card_subscribes(c) ? "pubsub" : "normal");
}

/* Is it one of the numbers behind CLIENT LIST ID? */
static bool
listed(const RespCard *c, const RespRequest *r)
{
	int64_t id;

	for (int i = 4; i <= r->n; i++)
		if (integer_parse(r->arg[i - 1], &id) && (uint64_t) id == c->id)
			return true;
	return false;
}

/* Without the permission monitor, a user sees the connections of its own name. */
static Status
cmd_client_list(RespClient *k, const RespRequest *r)
{
	bool by_id = r->n > 3 && resp_is_word(r->arg[2], "id"),
		 by_type = r->n == 4 && resp_is_word(r->arg[2], "type");
	bool of_all = rights_command(ACCESS_MONITOR, r->command->name) == ST_OK;
	Status st = ST_OK;
	Buf b = { 0 };
	RespCard c;

	if (!of_all && identity()->user[0] == '\0')
		return resp_refuse(k, rights_command(ACCESS_MONITOR, r->command->name));
	if (r->n > 2 && !by_id && !by_type)
		return resp_error(k, "ERR syntax error");
	resp_roster_enter(k);
	op_end_read(&k->client);
	for (int i = 0; i < seats_high_water() && st == ST_OK; i++)
		if (resp_roster_read(i, &c) && (of_all || users_is_mine(c.user, c.credential)) &&
			(!by_id || listed(&c, r)) && (!by_type || is_of_type(&c, r->arg[3])))
			st = put_card(&c, &b);
	return answer_lines(k, st, &b);
}

/* ---- CLIENT KILL ---------------------------------------------------------- */

typedef struct Victims {
	int64_t id;    /* 0: any */
	Slice address; /* data NULL: any */
	Slice user;    /* the same */
	Slice type;    /* the same */
	bool skip_me;
} Victims;

/* False: no option, or not its value. */
static bool
take_option(Slice name, Slice value, Victims *v)
{
	if (resp_is_word(name, "id"))
		return integer_parse(value, &v->id) && v->id > 0;
	if (resp_is_word(name, "addr")) {
		v->address = value;
		return true;
	}
	if (resp_is_word(name, "skipme")) {
		v->skip_me = resp_is_word(value, "yes");
		return v->skip_me || resp_is_word(value, "no");
	}
	if (resp_is_word(name, "user")) {
		v->user = value;
		return true;
	}
	v->type = value;
	return resp_is_word(name, "type") && (resp_is_word(value, "normal") || resp_is_word(value, "pubsub"));
}

static int
ask_to_leave(RespClient *k, const Victims *v)
{
	RespCard c;
	int n = 0;

	for (int i = 0; i < seats_high_water(); i++) {
		if (!resp_roster_read(i, &c) || (v->id != 0 && (uint64_t) v->id != c.id) ||
			(v->address.data != NULL && !slice_eq(v->address, slice_str(c.address))) ||
			(v->user.data != NULL && !slice_eq(v->user, slice_str(c.user))) ||
			(v->type.data != NULL && !is_of_type(&c, v->type)) || (v->skip_me && i == my_seat))
			continue;
		n++;
		audit("client kill", slice_str(c.address), ST_OK);
		if (i == my_seat)
			k->client.closing = true;
		else
			resp_roster_ask(&c);
	}
	return n;
}

static Status
cmd_client_kill(RespClient *k, const RespRequest *r)
{
	Victims v = { .skip_me = r->n > 3 };

	resp_roster_enter(k);
	if (r->n == 3) {
		v.address = r->arg[2];
		return ask_to_leave(k, &v) > 0 ? resp_ok(k) : resp_error(k, "ERR No such client");
	}
	for (int i = 2; i < r->n; i += 2)
		if (i + 1 == r->n || !take_option(r->arg[i], r->arg[i + 1], &v))
			return resp_error(k, "ERR syntax error");
	return resp_int(k, ask_to_leave(k, &v));
}

static bool
unblock(const RespCard *c, RespBlocked how)
{
	bool done = resp_roster_unblock(c, how);

	if (done)
		audit("client unblock", slice_str(c->address), ST_OK);
	return done;
}

static Status
cmd_client_unblock(RespClient *k, const RespRequest *r)
{
	bool error = r->n == 4 && resp_is_word(r->arg[3], "error");
	int64_t id;
	RespCard c;

	if (r->n > 4)
		return resp_error(k,
						  "ERR unknown subcommand or wrong number of arguments for '%.*s'. Try CLIENT HELP.",
						  RESP_SHOWN(r->arg[1]));
	if (r->n == 4 && !error && !resp_is_word(r->arg[3], "timeout"))
		return resp_error(k, "ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR");
	if (!integer_parse(r->arg[2], &id))
		return resp_refuse(k, ST_NOT_INTEGER);
	for (int i = 0; i < seats_high_water(); i++)
		if (resp_roster_read(i, &c) && c.id == (uint64_t) id)
			return resp_int(k, unblock(&c, error ? UNBLOCKED_ERROR : UNBLOCKED_TIMEOUT));
	return resp_int(k, 0);
}

const RespCommand resp_client_commands[] = {
	{ "client", cmd_client_id, -2, RESP_ALONE | RESP_PARENT, ACCESS_FREE, RESP_NO_KEYS, PROTO_PING,
	  "connection", "", "Commands about connections." },
	{ "client|getname", cmd_client_getname, 2, RESP_ALONE, ACCESS_FREE, RESP_NO_KEYS, PROTO_PING,
	  "connection", "", "Returns the name of the connection." },
	{ "client|id", cmd_client_id, 2, RESP_ALONE, ACCESS_FREE, RESP_NO_KEYS, PROTO_PING, "connection", "",
	  "Returns the number of the connection." },
	{ "client|info", cmd_client_info, 2, RESP_ALONE, ACCESS_FREE, RESP_NO_KEYS, PROTO_PING, "connection", "",
	  "Describes the connection." },
	{ "client|kill", cmd_client_kill, -3, RESP_ALONE | RESP_ADMIN, ACCESS_ADMIN, RESP_NO_KEYS, PROTO_PING,
	  "connection", "[ip:port] [ID client-id] [ADDR ip:port] [SKIPME [YES|NO]]", "Closes connections." },
	{ "client|list", cmd_client_list, -2, RESP_ALONE | RESP_ADMIN, ACCESS_OWN, RESP_NO_KEYS, PROTO_PING,
	  "connection", "[TYPE type] [ID client-id ...]", "Describes connections." },
	{ "client|no-evict", cmd_client_no_evict, 3, RESP_ALONE | RESP_ADMIN, ACCESS_MONITOR, RESP_NO_KEYS,
	  PROTO_PING, "connection", "ON|OFF", "Does nothing: nobody is evicted." },
	{ "client|reply", cmd_client_reply, 3, RESP_ALONE | RESP_NO_MULTI, ACCESS_FREE, RESP_NO_KEYS, PROTO_PING,
	  "connection", "ON|OFF|SKIP", "Sets whether the connection gets answers." },
	/* Clients of Redis 7.2 send it unasked, and monitoring complains of each error. */
	{ "client|setinfo", resp_cmd_nothing_to_do, 4, RESP_ALONE | RESP_BEFORE_LOGIN, ACCESS_FREE, RESP_NO_KEYS,
	  PROTO_PING, "connection", "LIB-NAME|LIB-VER value",
	  "Accepts the name and version of a client library." },
	{ "client|unblock", cmd_client_unblock, -3, RESP_ALONE | RESP_ADMIN, ACCESS_ADMIN, RESP_NO_KEYS,
	  PROTO_PING, "connection", "client-id [TIMEOUT|ERROR]",
	  "Ends the blocking command of a connection to this node." },
	{ 0 },
};

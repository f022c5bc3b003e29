/*
 * resp_cmd_client.c - CLIENT: the connection as others see it.
 *
 * These subcommands describe, list and close connections. Other processes may serve those, so CLIENT LIST and KILL work
 * from what each connection publishes in shared memory (resp_roster.h). Libraries parse the lines strictly, so they
 * have Redis' fields, also for the connections of other protocols.
 */
#include <stdio.h>
#include <stdlib.h>

#include "backend/audit.h"
#include "common/integer.h"
#include "resp_answer.h"
#include "resp_commands.h"
#include "resp_programs.h"
#include "resp_roster.h"
#include "resp_version.h"
#include "syntax/resp_word.h"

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

static Status
cmd_client_setinfo(RespClient *k, const RespRequest *r)
{
	bool is_name = resp_is_word(r->arg[2], "lib-name");

	if (!is_name && !resp_is_word(r->arg[2], "lib-ver"))
		return resp_error(k, "ERR Unrecognized option '%.*s'", RESP_SHOWN(r->arg[2]));
	for (size_t i = 0; i < r->arg[3].len; i++)
		if (r->arg[3].data[i] < '!' || r->arg[3].data[i] > '~')
			return resp_error(k, "ERR %.*s cannot contain spaces, newlines or special characters.",
							  RESP_SHOWN(r->arg[2]));
	activity_set_text(is_name ? ACTIVITY_LIBRARY : ACTIVITY_LIBRARY_VERSION, r->arg[3]);
	return resp_ok(k);
}

/* ---- CLIENT INFO, LIST ---------------------------------------------------- */

/*
 * Returns a connection's client entry. A connection of another protocol has none, and is shown like a new Redis
 * connection.
 */
static RespClientEntry
entry_of_client(const ConnectionView *v)
{
	RespClientEntry c;

	if (v->seat < 0)
		return ((const ListedConnection *) (const void *) v)->entry;
	return resp_roster_read(v->seat, &c) && c.id == v->is.id
			   ? c
			   : (RespClientEntry){ .queued = -1, .version = 2 };
}

/*
 * Appends " name=value" to a line of CLIENT LIST. Spaces separate the fields, so spaces and control characters in the
 * value become underscores.
 */
static Status
put_word(Buf *b, const char *name, const char *value)
{
	size_t at;

	KV_TRY(buf_printf(b, " %s=", name));
	at = b->len;
	KV_TRY(buf_append_slice(b, slice_str(value)));
	for (; at < b->len; at++)
		if (b->data[at] <= ' ' || b->data[at] == 0x7f)
			b->data[at] = '_';
	return ST_OK;
}

static Status
put_state(const RespClientEntry *c, Buf *b)
{
	const uint32_t *n = c->subscriptions;
	char flags[8];

	snprintf(flags, sizeof flags, "%s%s%s%s%s%s%s", c->monitors ? "O" : "",
			 resp_entry_subscribes(c) ? "P" : "", c->queued >= 0 ? "x" : "", c->blocked ? "b" : "",
			 c->tracks ? "t" : "", c->bcasts ? "B" : "", c->no_touch ? "T" : "");
	return buf_printf(b, " flags=%s db=%d sub=%u psub=%u ssub=%u multi=%d", flags[0] != '\0' ? flags : "N",
					  c->database, n[TO_CHANNEL], n[TO_PATTERN], n[TO_SHARD_CHANNEL], c->queued);
}

/*
 * Appends the sizes of the buffers, which only a connection's own process sees. All answers are in one buffer, so
 * Redis' list of further buffers is empty.
 */
static Status
put_buffers(const Client *c, const RespRequest *r, Buf *b)
{
	size_t arguments = 0;

	for (int i = 0; i < r->n; i++)
		arguments += r->arg[i].len;
	return buf_printf(b, " qbuf=%zu qbuf-free=%zu argv-mem=%zu obl=%zu oll=0 omem=0 tot-mem=%zu", c->in.len,
					  c->in.cap - c->in.len, arguments, c->out.len, c->in.cap + c->out.cap);
}

static Status
put_beyond_redis(const ConnectionView *v, Buf *b)
{
	const Activity *a = &v->is;

	return buf_printf(b, " tot-net-in=%llu tot-net-out=%llu tot-cmds=%llu protocol=%s waits-for=%s pid=%u",
					  (unsigned long long) a->bytes_in, (unsigned long long) a->bytes_out,
					  (unsigned long long) a->requests, a->protocol != NULL ? a->protocol : "",
					  waits_for_word(a->waits_for), v->pid);
}

/*
 * Appends one connection's line of name=value. Libraries parse that of CLIENT INFO strictly: some need the buffers, and
 * others refuse a field that this version of Redis lacks. `own` and `r` are the client and the request of CLIENT INFO,
 * or NULL for CLIENT LIST.
 */
static Status
put_line(const ConnectionView *v, const RespClientEntry *c, const Client *own, const RespRequest *r, Buf *b)
{
	const Activity *a = &v->is;
	bool newer = own == NULL || !resp_as_7_0();

	KV_TRY(buf_printf(b, "id=%llu addr=%s", (unsigned long long) a->id, a->address));
	KV_TRY(put_word(b, "name", a->name));
	KV_TRY(buf_printf(b, " laddr=%s fd=%d age=%llu idle=%llu", a->local_address, a->fd,
					  (unsigned long long) v->age_ms / 1000, (unsigned long long) v->idle_ms / 1000));
	KV_TRY(put_state(c, b));
	if (newer)
		KV_TRY(buf_printf(b, " watch=%d", c->watched));
	if (own != NULL)
		KV_TRY(put_buffers(own, r, b));
	KV_TRY(put_word(b, "cmd", v->command[0] != '\0' ? v->command : "NULL"));
	if (newer) {
		KV_TRY(put_word(b, "lib-name", a->text[ACTIVITY_LIBRARY]));
		KV_TRY(put_word(b, "lib-ver", a->text[ACTIVITY_LIBRARY_VERSION]));
	}
	if (own == NULL)
		KV_TRY(put_beyond_redis(v, b));
	KV_TRY(put_word(b, "user", connection_user(v)));
	return buf_printf(b, " redir=%lld resp=%d\n", c->tracks ? (long long) c->redirect : -1, c->version);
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
	ConnectionView v;
	RespClientEntry c;

	resp_roster_enter(k);
	if (my_client->seat < 0 || !activity_read(my_client->seat, &v))
		return resp_error(k, "ERR this connection is not in the list, which is full (max_connections)");
	c = entry_of_client(&v);
	return answer_lines(k, put_line(&v, &c, &k->client, r, &b), &b);
}

/* Returns true for a TYPE of CLIENT LIST or KILL. No connection has a type for replication, which uses its own port. */
static bool
is_a_type(Slice word)
{
	return resp_is_word(word, "normal") || resp_is_word(word, "pubsub") || resp_is_word(word, "master") ||
		   resp_is_word(word, "replica") || resp_is_word(word, "slave");
}

static bool
is_of_type(const RespClientEntry *c, Slice type)
{
	return resp_is_word(type, resp_entry_subscribes(c) ? "pubsub" : "normal");
}

typedef struct Listing {
	const RespRequest *request;
	bool by_id, by_type;
	/* The ids that follow CLIENT LIST ID, in ascending order. */
	Uint64Array ids;
	Buf lines;
} Listing;

static int
by_number(const void *a, const void *b)
{
	uint64_t x = *(const uint64_t *) a, y = *(const uint64_t *) b;

	return (x > y) - (x < y);
}

static Status
take_ids(const RespRequest *r, Uint64Array *ids)
{
	int64_t id;

	for (int i = 3; i < r->n; i++) {
		if (!integer_parse(r->arg[i], &id))
			return status_fail(ST_BAD_REQUEST, "Invalid client ID");
		KV_TRY(buf_append(&ids->buf, &id, sizeof id));
	}
	qsort(ids->items, ARRAY_COUNT(*ids), sizeof id, by_number);
	return ST_OK;
}

static bool
is_listed(const Uint64Array *ids, uint64_t id)
{
	return bsearch(&id, ids->items, ARRAY_COUNT(*ids), sizeof id, by_number) != NULL;
}

static Status
list_one(void *arg, const ConnectionView *v)
{
	Listing *l = arg;
	RespClientEntry c = entry_of_client(v);

	if ((l->by_id && !is_listed(&l->ids, v->is.id)) || (l->by_type && !is_of_type(&c, l->request->arg[3])))
		return ST_OK;
	return put_line(v, &c, NULL, NULL, &l->lines);
}

static Status
cmd_client_list(RespClient *k, const RespRequest *r)
{
	Listing l = { .request = r,
				  .by_id = r->n > 3 && resp_is_word(r->arg[2], "id"),
				  .by_type = r->n == 4 && resp_is_word(r->arg[2], "type") };
	BehindGateways more;
	Status st;

	if (r->n > 2 && !l.by_id && !l.by_type)
		return resp_error(k, "ERR syntax error");
	if (l.by_type && !is_a_type(r->arg[3]))
		return resp_error(k, "ERR Unknown client type '%.*s'", RESP_SHOWN(r->arg[3]));
	KV_TRY(resp_programs_list(k, &more));
	st = l.by_id ? take_ids(r, &l.ids) : ST_OK;
	resp_roster_enter(k);
	if (st == ST_OK)
		st = op_connections(r->command->name, &more, list_one, &l);
	buf_free(&l.ids.buf);
	return answer_lines(k, st, &l.lines);
}

/* ---- CLIENT KILL ---------------------------------------------------------- */

typedef struct Victims {
	/* The connection's id, and its least age in seconds. 0 matches any connection. */
	int64_t id, least_age;
	/* Each of these matches any connection if its data is NULL. */
	Slice address, local_address, user, type;
	bool skip_me;
	/* The id of a gateway's client that has asked, or 0. That gateway closes its own connections itself. */
	uint64_t asker;
} Victims;

/* Parses one option of CLIENT KILL with its value. Returns false if either is invalid. */
static bool
take_option(Slice name, Slice value, Victims *v)
{
	Slice *text = resp_is_word(name, "addr")    ? &v->address
				  : resp_is_word(name, "laddr") ? &v->local_address
				  : resp_is_word(name, "user")  ? &v->user
												: NULL;

	if (text != NULL) {
		*text = value;
		return true;
	}
	if (resp_is_word(name, "id"))
		return integer_parse(value, &v->id) && v->id > 0;
	if (resp_is_word(name, "maxage"))
		return integer_parse(value, &v->least_age) && v->least_age > 0;
	if (resp_is_word(name, "skipme")) {
		v->skip_me = resp_is_word(value, "yes");
		return v->skip_me || resp_is_word(value, "no");
	}
	v->type = value;
	return resp_is_word(name, "type") && is_a_type(value);
}

static bool
matches_filter(Slice wanted, const char *text)
{
	return wanted.data == NULL || slice_eq(wanted, slice_str(text));
}

static bool
is_victim(const void *arg, const ConnectionView *v)
{
	const Victims *x = arg;
	RespClientEntry c = entry_of_client(v);

	return (x->id == 0 || (uint64_t) x->id == v->is.id) && v->age_ms / 1000 >= (uint64_t) x->least_age &&
		   matches_filter(x->address, v->is.address) &&
		   matches_filter(x->local_address, v->is.local_address) &&
		   matches_filter(x->user, connection_user(v)) && (x->type.data == NULL || is_of_type(&c, x->type)) &&
		   (v->seat >= 0 ? !(x->skip_me && v->seat == my_client->seat)
						 : v->is.id / REPORTED_ID_STEP != x->asker / REPORTED_ID_STEP);
}

/* Parses the n words after CLIENT KILL. Returns false if they are invalid. */
static bool
take_filters(const Slice *word, size_t n, Victims *out)
{
	*out = (Victims){ .skip_me = n > 1 };
	if (n == 1)
		out->address = word[0];
	for (size_t i = 0; i < n && n > 1; i += 2)
		if (i + 1 == n || !take_option(word[i], word[i + 1], out))
			return false;
	return true;
}

Status
resp_client_kill_reported(const Slice *filters, size_t n, uint64_t asker, BehindGateways *out,
						  KillMarks *marks)
{
	Victims victims;

	if (!take_filters(filters, n, &victims))
		return status_fail(ST_BAD_REQUEST, "syntax error");
	victims.asker = asker;
	return op_end_reported(is_victim, &victims, out, marks);
}

/* Refuses a malformed CLIENT KILL. It names none of the user's own connections, so the permission is checked first. */
static Status
refuse_kill(RespClient *k, const RespRequest *r)
{
	Status st = permissions_command(ACCESS_ADMIN, r->command->name);

	return st == ST_OK ? resp_error(k, "ERR syntax error") : resp_refuse(k, st);
}

static Status
cmd_client_kill(RespClient *k, const RespRequest *r)
{
	Victims victims;
	BehindGateways more = { 0 };
	ConnectionView own;
	uint64_t ended = 0;
	Status st = ST_OK;

	if (!take_filters(r->arg + 2, (size_t) r->n - 2, &victims))
		return refuse_kill(k, r);
	resp_roster_enter(k);
	if (victims.id == 0 || (uint64_t) victims.id >= REPORTED_ID_MIN)
		st = resp_programs_kill(k, r->arg + 2, (size_t) r->n - 2, &more);
	if (st == ST_OK)
		st = op_end_connections(&k->client, r->command->name, is_victim, &victims, &more, &ended);
	if (st != ST_OK)
		return resp_refuse(k, st);
	/* An embedded client cannot close its real client's connection in the usual way. */
	if (k->called && k->client.closing && activity_read(my_client->seat, &own))
		activity_end(&own);
	if (r->n > 3)
		return resp_int(k, (int64_t) ended);
	return ended > 0 ? resp_ok(k) : resp_error(k, "ERR No such client");
}

static bool
unblock_client(const ConnectionView *v, RespBlocked how)
{
	bool done = resp_roster_unblock(v, how);

	if (done)
		audit("client unblock", slice_str(v->is.address), ST_OK);
	return done;
}

static Status
cmd_client_unblock(RespClient *k, const RespRequest *r)
{
	bool error = r->n == 4 && resp_is_word(r->arg[3], "error");
	int64_t id;
	ConnectionView v;

	if (r->n > 4)
		return resp_error(k,
						  "ERR unknown subcommand or wrong number of arguments for '%.*s'. Try CLIENT HELP.",
						  RESP_SHOWN(r->arg[1]));
	if (r->n == 4 && !error && !resp_is_word(r->arg[3], "timeout"))
		return resp_error(k, "ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR");
	if (!integer_parse(r->arg[2], &id))
		return resp_refuse(k, ST_NOT_INTEGER);
	for (int i = 0; i < seats_high_water(); i++)
		if (activity_read(i, &v) && v.is.id == (uint64_t) id)
			return resp_int(k, unblock_client(&v, error ? UNBLOCKED_ERROR : UNBLOCKED_TIMEOUT));
	return resp_int(k, 0);
}

const RespCommand resp_client_commands[] = {
	{ "client", cmd_client_id, -2, RESP_ALONE | RESP_PARENT, ACCESS_FREE, RESP_NO_KEYS, PROTO_PING,
	  "connection", "", "Commands about connections." },
	{ "client|getname", cmd_client_getname, 2, RESP_ALONE | RESP_OF_CONNECTION, ACCESS_FREE, RESP_NO_KEYS,
	  PROTO_PING, "connection", "", "Returns the name of the connection." },
	{ "client|id", cmd_client_id, 2, RESP_GATEWAY_RUNS | RESP_ALONE, ACCESS_FREE, RESP_NO_KEYS, PROTO_PING,
	  "connection", "", "Returns the number of the connection." },
	{ "client|info", cmd_client_info, 2, RESP_GATEWAY_RUNS | RESP_ALONE, ACCESS_FREE, RESP_NO_KEYS,
	  PROTO_PING, "connection", "", "Describes the connection." },
	{ "client|kill", cmd_client_kill, -3, RESP_GATEWAY_RUNS | RESP_ALONE | RESP_ADMIN, ACCESS_OWN,
	  RESP_NO_KEYS, PROTO_PING, "connection",
	  "[ip:port] [ID client-id] [ADDR ip:port] [LADDR ip:port] [USER username] [MAXAGE seconds] [SKIPME "
	  "[YES|NO]]",
	  "Closes connections." },
	{ "client|list", cmd_client_list, -2, RESP_GATEWAY_RUNS | RESP_ALONE | RESP_ADMIN | RESP_BORROWS,
	  ACCESS_OWN, RESP_NO_KEYS, PROTO_PING, "connection", "[TYPE type] [ID client-id ...]",
	  "Describes connections." },
	{ "client|no-evict", cmd_client_no_evict, 3, RESP_ALONE | RESP_ADMIN, ACCESS_MONITOR, RESP_NO_KEYS,
	  PROTO_PING, "connection", "ON|OFF", "Does nothing: nobody is evicted." },
	{ "client|reply", cmd_client_reply, 3, RESP_ALONE | RESP_NO_MULTI | RESP_OF_CONNECTION, ACCESS_FREE,
	  RESP_NO_KEYS, PROTO_PING, "connection", "ON|OFF|SKIP", "Sets whether the connection gets answers." },
	{ "client|setinfo", cmd_client_setinfo, 4, RESP_ALONE | RESP_BEFORE_LOGIN | RESP_OF_CONNECTION,
	  ACCESS_FREE, RESP_NO_KEYS, PROTO_PING, "connection", "LIB-NAME|LIB-VER value",
	  "Sets the name and version of a client library." },
	{ "client|unblock", cmd_client_unblock, -3,
	  RESP_GATEWAY_RUNS | RESP_GATEWAY_ASKS | RESP_ALONE | RESP_ADMIN, ACCESS_ADMIN, RESP_NO_KEYS, PROTO_PING,
	  "connection", "client-id [TIMEOUT|ERROR]", "Ends the blocking command of a connection to this node." },
	{ 0 },
};

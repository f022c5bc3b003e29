/*
 * forward.c - a follower passes requests on to the leader, and any node to other shards (backend/relay.h).
 *
 * Frames pass unchanged in both directions. The leader is told in HELLO that these are forwarded. A read, a stamped
 * write and opening a session may be sent again; any other write that has left and got no answer may not.
 *
 * What may be said: once a copy of a write has left and got no answer, it may have been done or still be, whatever a
 * later copy is answered. So the client then gets what the log has decided, or OUTCOME_UNKNOWN (answer_item()).
 */
#include "common/outcome.h"
#include "kv_client.h"

#define HELLO_FLAGS_AT 21 /* in the answer to HELLO */

/* What a request is known by: RelayItem.tag. */
#define TAG(command, quorum, id) ((uint64_t) (quorum) << 40 | (uint64_t) (command) << 32 | (id))

static uint8_t
command_of(const RelayItem *i)
{
	return (uint8_t) (i->tag >> 32);
}

/* Does the answer begin with the version that the write made? */
static bool
has_version(const RelayItem *i)
{
	return (i->tag >> 40) != 0;
}

/* ---- which requests ------------------------------------------------------- */

static bool
is_write(const Request *r)
{
	switch (r->header.type) {
	case PROTO_PUT:
	case PROTO_DELETE:
	case PROTO_DELETE_RANGE:
	case PROTO_BATCH:
	case PROTO_INCR:
	case PROTO_SESSION:
	case PROTO_USER: /* also when it only reads: an administrator wants to see what he has just changed */
		return true;
	case PROTO_CLUSTER:
		return r->header.length > 0 && r->payload[0] != PROTO_CLUSTER_STATUS;
	case PROTO_SHARD_MAP:
		return across_changes_map(r);
	default:
		return false;
	}
}

static bool
is_linearizable_read(const Request *r)
{
	switch (r->header.type) {
	case PROTO_GET:
	case PROTO_MGET:
	case PROTO_SCAN:
	case PROTO_COUNT:
	case PROTO_ESTIMATE:
		return r->header.length > 0 && r->payload[0] == READ_LINEARIZABLE;
	default:
		return false;
	}
}

/* Is it done at most once however often it comes, or does it do no harm? */
static bool
is_repeatable(const Request *r)
{
	if (!is_write(r) || r->header.type == PROTO_SESSION)
		return true;
	return r->header.type != PROTO_CLUSTER && r->header.type != PROTO_SHARD_MAP &&
		   r->header.type != PROTO_USER && r->header.length > 1 && (r->payload[1] & PROTO_WRITE_STAMPED) != 0;
}

bool
forward_wanted(const KvClient *k, const Request *r)
{
	/* The key of a data directory is good for its own node, which therefore does not send its owner elsewhere. */
	bool tells = identity()->login != LOGIN_HOUSE;

	return relay_wanted(tells) && !k->forwarded && r->header.flags == 0 && r->header.status == 0 &&
		   (is_write(r) || is_linearizable_read(r));
}

Status
forward_queue(Relay *f, const Request *r)
{
	size_t at = f->requests.len;
	bool write = is_write(r), quorum;
	int ms = PROTO_DEADLINE_MS;

	if (r->header.length >= 8) /* prefixes, CLUSTER and SHARD_MAP have their deadline at the same place */
		ms = deadline_of(get_u32(r->payload + 4));
	quorum = write && r->header.length > 0 && r->payload[0] == ACK_QUORUM &&
			 r->header.type != PROTO_SESSION && r->header.type != PROTO_CLUSTER &&
			 r->header.type != PROTO_SHARD_MAP;
	KV_TRY(buf_append(&f->requests, r->payload - PROTO_HEADER_SIZE,
					  PROTO_HEADER_SIZE + (size_t) r->header.length));
	return relay_add(f, at,
					 (RelayItem){ .tag = TAG(r->header.type, quorum, r->header.id),
								  .write = write,
								  .once = !is_repeatable(r) },
					 ms);
}

Status
forward_add(KvClient *k, const Request *r)
{
	return forward_queue(&k->forward, r);
}

/* ---- frames of the leader -------------------------------------------------- */

/* The whole frame at the front of `in`; *len its length, 0: not whole yet. False: not our protocol. */
static bool
next_answer(Slice in, ProtoHeader *h, size_t *len)
{
	*len = 0;
	if (in.len < PROTO_HEADER_SIZE)
		return true;
	proto_get_header(in.data, h);
	if (h->length > KV_FRAME_MAX)
		return false;
	if (in.len < PROTO_HEADER_SIZE + (size_t) h->length)
		return true;
	*len = PROTO_HEADER_SIZE + (size_t) h->length;
	return proto_crc_ok(in.data, h);
}

/* RelayKind.answer() */
static bool
answer_to(const RelayItem *i, Slice in, size_t *len, bool *refused)
{
	ProtoHeader h;

	if (!next_answer(in, &h, len))
		return false;
	*refused = *len > 0 && h.status == ST_NOT_LEADER;
	/* Another one may be a goodbye, which has id 0. */
	return *len == 0 || (h.id == (uint32_t) i->tag && h.type == (command_of(i) | PROTO_ANSWER));
}

static Status
put_hello(Buf *b)
{
	uint8_t head[6];
	size_t at;

	KV_TRY(proto_begin(b, &at));
	KV_TRY(buf_append(b, PROTO_MAGIC, 4));
	put_u16(head, PROTO_VERSION);
	put_u16(head + 2, PROTO_HELLO_FORWARDED);
	put_u16(head + 4, (uint16_t) strlen("forward"));
	KV_TRY(buf_append(b, head, sizeof head));
	KV_TRY(buf_append(b, "forward", strlen("forward")));
	proto_finish(b, at, 1, PROTO_HELLO, 0);
	return ST_OK;
}

/* Send a request whose answer is the next to come. *payload lives until more is received. */
static bool
converse(Relay *f, Slice request, uint64_t deadline_ns, ProtoHeader *h, Slice *payload)
{
	size_t len = 0;
	bool ok = relay_say(f, request, deadline_ns);

	while (ok && len == 0)
		ok = relay_hear(f, deadline_ns) && next_answer(relay_heard(f), h, &len);
	if (!ok)
		return false;
	*payload = slice_of(relay_heard(f).data + PROTO_HEADER_SIZE, h->length);
	f->in_at += len;
	return true;
}

/* RelayKind.ask() */
static bool
ask(Relay *f, Slice payload, Slice *answer, uint64_t deadline_ns)
{
	Buf request = { 0 };
	ProtoHeader h;
	size_t at;
	bool ok = proto_begin(&request, &at) == ST_OK && buf_append_slice(&request, payload) == ST_OK;

	if (ok) {
		proto_finish(&request, at, 1, PROTO_AUTH, 0);
		ok = converse(f, slice_buf(&request), deadline_ns, &h, answer) &&
			 h.type == (PROTO_AUTH | PROTO_ANSWER);
	}
	buf_free(&request);
	if (ok && h.status != ST_OK)
		*answer = slice_of(NULL, 0);
	return ok;
}

static bool say_hello(Relay *f, bool fresh, uint64_t deadline_ns);

static const RelayKind kind = { .prepare = say_hello, .ask = ask, .answer = answer_to };

/* RelayKind.prepare() */
static bool
say_hello(Relay *f, bool fresh, uint64_t deadline_ns)
{
	Buf hello = { 0 };
	ProtoHeader h;
	Slice answer = { 0 };
	bool ok = true;

	if (fresh) {
		ok = put_hello(&hello) == ST_OK && converse(f, slice_buf(&hello), deadline_ns, &h, &answer);
		if (ok && h.status == ST_TOO_MANY_CONNECTIONS)
			relay_note_full(f);
		ok = ok && h.status == ST_OK && h.type == (PROTO_HELLO | PROTO_ANSWER);
		buf_free(&hello);
	}
	return ok &&
		   relay_speak(f, &kind, fresh,
					   answer.len > HELLO_FLAGS_AT && (answer.data[HELLO_FLAGS_AT] & PROTO_HELLO_LOGIN) != 0,
					   deadline_ns);
}

/* ---- answers ---------------------------------------------------------------- */

/*
 * The answer at `at` in `out` is the last copy's. When another copy may have been done, a refusal is not what became
 * of the write (common/outcome.h).
 */
static Status
judge_answer(KvClient *k, const Relay *f, const RelayItem *i, size_t at)
{
	ProtoHeader h;
	Status code;

	proto_get_header(k->client.out.data + at, &h);
	code = i->doubt ? outcome_with_doubt(h.status) : (Status) h.status;
	if (code != ST_OK)
		audit_error(code);
	if (code == (Status) h.status)
		return ST_OK;
	k->client.out.len = at;
	(void) status_fail(code, "the %s was sent to %s and no answer came: it may have been done or not%s%s",
					   proto_command_name(command_of(i)), f->silent,
					   i->state == RELAY_DONE ? "; sent again, it was answered " : "",
					   i->state == RELAY_DONE ? status_name(h.status) : "");
	return proto_error(&k->client.out, (uint32_t) i->tag, command_of(i) | PROTO_ANSWER, code, 0,
					   status_detail());
}

static Status
not_reached(const Relay *f)
{
	KV_TRY(relay_had_room(f));
	return status_fail(ST_TIMEOUT, "%s could be reached in time%s%.*s",
					   f->nodes.len > 0 ? "no node of the shard that has this key" : "no leader",
					   f->nodes.len > 0 ? ": " : "", (int) f->nodes.len, (const char *) f->nodes.data);
}

static Status
answer_item(KvClient *k, const Relay *f, const RelayItem *i, CommandFn here)
{
	const uint8_t *p = f->answers.data + i->answer_at;
	size_t at = k->client.out.len;
	ProtoHeader h;

	if (i->state == RELAY_DONE || i->state == RELAY_REFUSED) {
		proto_get_header(p, &h);
		/* Later reads of this connection see it, here too. Versions of another shard say nothing here. */
		if (f == &k->forward && has_version(i) && h.status == ST_OK && h.length >= 8 &&
			get_u64(p + PROTO_HEADER_SIZE) > k->client.told_version)
			k->client.told_version = get_u64(p + PROTO_HEADER_SIZE);
		KV_TRY(buf_append(&k->client.out, p, i->answer_len));
	} else if (here != NULL && i->state == RELAY_TODO && wal_generation_open(wal_generation())) {
		Request r = { .payload = f->requests.data + i->at + PROTO_HEADER_SIZE };

		proto_get_header(r.payload - PROTO_HEADER_SIZE, &r.header);
		KV_TRY(here(&k->client, &r)); /* this node was elected meanwhile; its errors are counted there */
		if (!i->doubt)
			return ST_OK;
	} else {
		Status why = not_reached(f);

		KV_TRY(proto_error(&k->client.out, (uint32_t) i->tag, command_of(i) | PROTO_ANSWER, why, 0,
						   status_detail()));
	}
	return judge_answer(k, f, i, at);
}

void
forward_begin(Relay *f)
{
	relay_begin(f, &kind);
}

Status
forward_answer(KvClient *k, Relay *f, Request *r)
{
	const RelayItem *i = relay_next(f, &kind);

	r->payload = f->requests.data + i->at + PROTO_HEADER_SIZE;
	proto_get_header(r->payload - PROTO_HEADER_SIZE, &r->header);
	return answer_item(k, f, i, NULL);
}

Status
forward_commit(KvClient *k, CommandFn here, Status (*follow)(KvClient *k, const Request *r, size_t at))
{
	const RelayItem *i;
	Status st = ST_OK;

	while (st == ST_OK && (i = relay_next(&k->forward, &kind)) != NULL) {
		Request r = { .payload = k->forward.requests.data + i->at + PROTO_HEADER_SIZE };
		size_t at = k->client.out.len;

		st = answer_item(k, &k->forward, i, here);
		proto_get_header(r.payload - PROTO_HEADER_SIZE, &r.header);
		if (st == ST_OK)
			st = follow(k, &r, at);
		if (st == ST_OK && k->client.out.len >= OUT_FLUSH_BYTES)
			st = client_send(&k->client);
	}
	relay_clear(&k->forward);
	return st;
}

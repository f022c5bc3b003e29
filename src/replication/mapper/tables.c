/*
 * tables.c - a shard tells another one its table of ranges, and whether its voters and standbys have that table.
 *
 * The shard map may be outdated. Only a shard's own *table* says for certain which key ranges it owns. The source of a
 * move asks for it before deleting its copy, because a standby (a replica without a vote) that lacks the range might be
 * promoted (kept_copies.c). A shard that was restored asks, too, to learn what has moved since.
 *
 * The answer to TABLE (doc/dev/protocol.md): u64 the shard's version, u8 MemberLack, u8 length of that member's name,
 * the name, the table.
 */
#include <stdio.h>

#include "mapper_internal.h"

#include "storage/shard.h"

#define HEAD 2
#define ANSWER_MS 2000

/*
 * Returns the worst kind of member that has not acknowledged the log at `position`, and sets *name to such a member. A
 * learner cannot continue alone, so it does not count.
 */
static MemberLack
find_lagging(const ReplView *v, uint64_t position, const char **name)
{
	MemberLack worst = LACK_NONE;

	for (const ReplPeer *p = v->peer; p < v->peer + v->n; p++) {
		MemberLack lack = p->voter && replview_is_down(v, p) ? LACK_DOWN_VOTER : LACK_MEMBER;

		if (p->id == v->self || !(p->voter || p->standby) || p->acked > position || lack <= worst)
			continue;
		worst = lack;
		*name = p->name;
	}
	return worst;
}

static Status
own_table(ShardTable *out)
{
	const char *name = "";
	const Ownership *o;
	uint64_t number;
	ReplView v;

	KV_TRY(kvstore_wait_gate(wal_generation(), MAPPER_TIMEOUT_MS));
	o = shard_table(&number);
	if (o == NULL)
		return status_fail(ST_NOT_FOUND, "the server there is no shard");
	out->table = *o;
	out->version = map_own_version();
	replstate_view(&v);
	/* The view is read after the table, so it is not older. */
	out->lack = find_lagging(&v, shard_table_position(), &name);
	snprintf(out->member, sizeof out->member, "%s", name);
	return ST_OK;
}

Status
map_table(Buf *out)
{
	/* This is too large for the stack. */
	static ShardTable own;
	uint8_t version[8];

	KV_TRY(own_table(&own));
	put_u64(version, own.version);
	KV_TRY(buf_append(out, version, sizeof version));
	KV_TRY(buf_append(out, (uint8_t[HEAD]){ (uint8_t) own.lack, (uint8_t) strlen(own.member) }, HEAD));
	KV_TRY(buf_append_slice(out, slice_str(own.member)));
	return ownership_encode_ranges(&own.table, out);
}

static Status
decode(Slice answer, ShardTable *out)
{
	Reader r = reader_of(answer.data, answer.len);
	uint64_t version = read_u64(&r);
	uint8_t lack = read_u8(&r);
	Slice name = read_bytes(&r, read_u8(&r));

	if (!reader_ok(&r))
		return status_fail(ST_CLOSED, "the other shard's answer is too short");
	out->version = version;
	out->lack = lack <= LACK_MEMBER ? (MemberLack) lack : LACK_MEMBER;
	snprintf(out->member, sizeof out->member, "%.*s", (int) name.len, (const char *) name.data);
	return ownership_decode(&out->table, read_bytes(&r, reader_left(&r)));
}

Status
table_ask_at(Slice addresses, ShardTable *out)
{
	ShardClient remote = SHARD_CLIENT_CLOSED;
	Slice answer;
	Status st;

	remote.client.answer_ms = ANSWER_MS;
	st = map_call(&remote, addresses, PROTO_MAP_TABLE, slice_of(NULL, 0), &answer);
	if (st == ST_OK)
		st = decode(answer, out);
	shard_client_close(&remote);
	return st;
}

Status
table_ask(const ShardInfo *s, ShardTable *out)
{
	KV_TRY(s->id == map_self() ? own_table(out) : table_ask_at(s->addresses, out));
	return out->table.self == s->id ? ST_OK
									: status_fail(ST_NOT_FOUND, "another shard answers at %.*s",
												  (int) s->addresses.len, (const char *) s->addresses.data);
}

Status
map_ask_ranges(const ShardInfo *s, Ownership *out)
{
	/* This is too large for the stack. */
	static ShardTable told;

	KV_TRY(table_ask(s, &told));
	*out = told.table;
	return ST_OK;
}

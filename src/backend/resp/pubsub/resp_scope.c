/*
 * resp_scope.c - builds the filters of KVD CHANGES, and encodes and decodes its events (resp_scope.h). Pure.
 *
 * A node polls other shards for the events that its subscribers want. It does not send each subscription, but a
 * *scope*: a summary of fixed size, with one prefix for keys and one for channels, that covers at least all of them.
 */
#include "resp_scope.h"

#include "common/integer.h"
#include "common/kv_assert.h"
#include "storage/message.h"

#define DATABASES (KEYSPACE_LAST - KEYSPACE_USER + 1)

/* Returns the bit of the database whose keys or causes are in this keyspace, or 0 for any other keyspace. */
static uint16_t
database_bit(uint8_t space)
{
	int database = space - (space > KEYSPACE_LAST ? CHANNEL_CAUSES : 0) - KEYSPACE_USER;

	return (uint16_t) (database >= 0 && database < DATABASES ? 1U << database : 0);
}

static Slice
text_of(const ScopePrefix *p)
{
	return slice_of(p->bytes, p->len);
}

static void
widen_prefix(ScopePrefix *p, Slice name)
{
	size_t most = min_u64(name.len, p->used ? p->len : SCOPE_PREFIX_MAX);
	ScopePrefix common = { .used = 1 };

	for (; common.len < most && (!p->used || p->bytes[common.len] == name.data[common.len]); common.len++)
		common.bytes[common.len] = name.data[common.len];
	*p = common;
}

static void
widen_keys(Scope *s, Slice prefix, uint16_t databases, uint64_t filter)
{
	put_u64(s->filter, !s->keys.used || get_u64(s->filter) == filter ? filter : 0);
	put_u16(s->databases, get_u16(s->databases) | databases);
	widen_prefix(&s->keys, prefix);
}

/* Only an assertion calls this. */
__attribute__((unused)) static bool
is_name_or_prefix(const FeedRange *r)
{
	size_t len = r->start.len;

	/* The end of a prefix is the prefix without its last bytes 0xff, with 1 added to the byte before those. */
	while (len > 0 && r->start.data[len - 1] == UINT8_MAX)
		len--;
	if (r->single || len == 0)
		return r->single || r->unbounded;
	return r->end.len == len && memcmp(r->end.data, r->start.data, len - 1) == 0 &&
		   r->end.data[len - 1] == r->start.data[len - 1] + 1;
}

void
scope_add(Scope *s, const FeedRange *r)
{
	KV_DEBUG_ASSERT(is_name_or_prefix(r));
	if (r->space == CHANNEL_SHARD || r->space == CHANNEL_PLAIN)
		widen_prefix(&s->channels, r->start);
	else if (r->space <= KEYSPACE_LAST)
		widen_keys(s, r->start, database_bit(r->space), r->filter);
}

void
scope_merge(Scope *s, const Scope *other)
{
	if (other->channels.used)
		widen_prefix(&s->channels, text_of(&other->channels));
	if (other->keys.used)
		widen_keys(s, text_of(&other->keys), get_u16(other->databases), get_u64(other->filter));
}

/* Merges the two neighbours with the longest common prefix, which adds the fewest channels that no subscriber wants. */
static void
merge_closest(ScopeChannels *c)
{
	ScopePrefix best = { 0 };

	for (size_t i = 0; i + 1 < c->n; i++) {
		ScopePrefix common = c->prefix[i];

		widen_prefix(&common, text_of(&c->prefix[i + 1]));
		if (!best.used || common.len > best.len)
			best = common;
	}
	(void) scope_add_channel(c, text_of(&best));
}

bool
scope_add_channel(ScopeChannels *c, Slice name)
{
	ScopePrefix added = { 0 };
	size_t at = 0, end;

	widen_prefix(&added, name);
	name = text_of(&added);
	for (; at < c->n && slice_cmp(text_of(&c->prefix[at]), name) <= 0; at++)
		if (slice_has_prefix(name, text_of(&c->prefix[at])))
			return false;
	for (end = at; end < c->n && slice_has_prefix(text_of(&c->prefix[end]), name);)
		end++;
	memmove(c->prefix + at + 1, c->prefix + end, (c->n - end) * sizeof added);
	c->prefix[at] = added;
	c->n = c->n + 1 - (end - at);
	if (c->n > SCOPE_CHANNELS_MAX)
		merge_closest(c);
	return true;
}

bool
scope_read_channels(Slice bytes, ScopeChannels *out)
{
	ScopePrefix p;

	memset(out, 0, sizeof *out);
	if (bytes.len % sizeof p != 0 || bytes.len > SCOPE_CHANNELS_MAX * sizeof p)
		return false;
	for (size_t at = 0; at < bytes.len; at += sizeof p) {
		memcpy(&p, bytes.data + at, sizeof p);
		if (p.len > SCOPE_PREFIX_MAX)
			return false;
		(void) scope_add_channel(out, text_of(&p));
	}
	return true;
}

Status
scope_each_channel(const ScopeChannels *c, FeedRangeVisit visit, void *arg)
{
	for (size_t i = 0; i < c->n; i++) {
		KV_TRY(resp_visit_prefix(CHANNEL_PLAIN, text_of(&c->prefix[i]), false, visit, arg));
		KV_TRY(resp_visit_prefix(CHANNEL_SHARD, text_of(&c->prefix[i]), false, visit, arg));
	}
	return ST_OK;
}

bool
scope_has(const Scope *s, const Event *e)
{
	if (e->space == CHANNEL_SHARD || e->space == CHANNEL_PLAIN)
		return s->channels.used && slice_has_prefix(e->key, text_of(&s->channels));
	if (e->kind == EVENT_RANGE)
		return s->keys.used;
	return (get_u16(s->databases) & database_bit(e->space)) != 0 &&
		   slice_has_prefix(e->key, text_of(&s->keys));
}

bool
scope_read(Slice bytes, Scope *out)
{
	if (bytes.len != sizeof *out)
		return false;
	memcpy(out, bytes.data, sizeof *out);
	return out->keys.len <= SCOPE_PREFIX_MAX && out->channels.len <= SCOPE_PREFIX_MAX;
}

Status
scope_each_range(const Scope *s, FeedRangeVisit visit, void *arg)
{
	for (int space = KEYSPACE_USER; space <= KEYSPACE_LAST; space++) {
		if ((get_u16(s->databases) & database_bit((uint8_t) space)) == 0)
			continue;
		KV_TRY(resp_visit_prefix((uint8_t) space, text_of(&s->keys), false, visit, arg));
		if ((s->wants & WANTS_INVALIDATIONS) == 0)
			KV_TRY(
				resp_visit_prefix((uint8_t) (CHANNEL_CAUSES + space), text_of(&s->keys), false, visit, arg));
	}
	return s->channels.used ? resp_visit_prefix(CHANNEL_SHARD, text_of(&s->channels), false, visit, arg)
							: ST_OK;
}

/* The bounds of a deleted range are not sent, because the user may not be allowed to read them. */
enum { EVENT_HAS_EXISTED = 1, EVENT_HAS_VERSION = 2, EVENT_HAS_DEADLINE = 4, EVENT_WITHHELD_SHIFT = 4 };

Status
scope_put_event(Buf *out, const Event *e, unsigned wants)
{
	bool with_version = (wants & WANTS_VERSIONS) != 0;
	bool with_deadline = (wants & WANTS_DEADLINES) != 0 && e->entry.expire_ms != 0;
	uint8_t deadline[8];
	uint8_t head[21] = { (uint8_t) e->kind, (uint8_t) e->reason, e->cause, e->space };
	Slice key = e->kind != EVENT_RANGE ? e->key : slice_str("");
	Slice message = e->kind == EVENT_MESSAGE ? e->entry.value : slice_str("");

	head[4] =
		(uint8_t) ((e->previous != NULL ? EVENT_HAS_EXISTED : 0) | (with_version ? EVENT_HAS_VERSION : 0) |
				   (with_deadline ? EVENT_HAS_DEADLINE : 0) | e->withheld << EVENT_WITHHELD_SHIFT);
	put_u32(head + 5, (uint32_t) key.len);
	put_u32(head + 9, (uint32_t) message.len);
	put_u64(head + 13, e->entry.version);
	KV_TRY(buf_append(out, head, with_version ? sizeof head : sizeof head - 8));
	put_u64(deadline, e->entry.expire_ms);
	KV_TRY(buf_append(out, deadline, with_deadline ? sizeof deadline : 0));
	KV_TRY(buf_append_slice(out, key));
	return buf_append_slice(out, message);
}

bool
scope_take_event(Reader *r, Event *e)
{
	static const Entry existed;
	uint32_t key_len, message_len;
	uint8_t flags;

	*e = (Event){ .kind = (EventKind) read_u8(r), .revision = UINT64_MAX };
	e->reason = (DeleteReason) read_u8(r);
	e->cause = read_u8(r);
	e->space = read_u8(r);
	flags = read_u8(r);
	e->withheld = flags >> EVENT_WITHHELD_SHIFT;
	e->previous = (flags & EVENT_HAS_EXISTED) != 0 ? &existed : NULL;
	key_len = read_u32(r);
	message_len = read_u32(r);
	e->entry.version = (flags & EVENT_HAS_VERSION) != 0 ? read_u64(r) : 0;
	e->entry.expire_ms = (flags & EVENT_HAS_DEADLINE) != 0 ? read_u64(r) : 0;
	e->key = read_bytes(r, key_len);
	e->entry.value = read_bytes(r, message_len);
	return reader_ok(r);
}

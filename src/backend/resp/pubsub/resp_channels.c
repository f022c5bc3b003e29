/*
 * resp_channels.c - the table of subscribers in shared memory. Backends.
 *
 * PUBLISH and PUBSUB answer with numbers of subscribers, whom many processes serve. The table only counts, and delivers
 * nothing. It notes each subscriber's process (its *slot*), so that the counts of a killed one can be taken back.
 *
 * A Name is a channel or a pattern with its count, and a Member says which slot has added to that count. Both are
 * numbered from 1. The bytes of the names are appended to one area, which is packed when it is full.
 *
 * Each member counts for its user's Account. The bytes of a name count for the user that has added it, until it goes.
 *
 * Patterns are never matched under the lock, because that can take long. Each process has a copy of them.
 */
#include "resp_channels.h"

#include "backend/share.h"
#include "common/elog.h"
#include "common/hash.h"
#include "common/kv_assert.h"
#include "ipc/lwlock.h"
#include "ipc/procslot.h"

#define BUCKETS 16384
#define LOG_NS UINT64_C(60000000000)
#define SWEEP_NS UINT64_C(100000000)
/* The header before the bytes of a name in Channels.text: the name's number and its length. */
#define TEXT_HEAD 8

typedef struct Name {
	/* The next name in the same bucket, or in the list of free names. */
	uint32_t next;
	/* The number of subscribers, or 0 if the entry is free. */
	uint32_t count;
	/* The offset of the name's header in Channels.text. */
	uint32_t at;
	unsigned bucket : 15, account : 15, kind : 2;
} Name;

typedef struct Member {
	/* The number of the Name, which is 0 once it is superseded. For a free member, that of the next free member. */
	uint32_t name;
	/* The id of the tally that has reported the subscriber, or 0. */
	uint32_t tally;
	/* The slot of the subscriber's process, or -1 if the member is free. */
	signed slot : 19;
	unsigned account : 13;
} Member;

_Static_assert(BUCKETS <= 1 << 15 && SHARE_ACCOUNTS <= 1 << 13 && SUBSCRIPTION_KINDS <= 1 << 2,
			   "widths of the fields");

typedef struct Account {
	uint32_t members, bytes;
} Account;

typedef struct Owner {
	/* The generation of the process slot when its members were added. */
	uint32_t generation;
	uint32_t members;
} Owner;

/*
 * The table of subscribers in shared memory. The holder of the lock CHANNELS writes all fields, and only the atomic
 * ones are read without it.
 */
typedef struct Channels {
	_Atomic uint32_t members;
	_Atomic uint64_t pattern_changes;
	uint64_t swept_ns;
	/* When a refusal may next be logged. Any backend that is refused writes this, without the lock. */
	_Atomic uint64_t next_log_ns;
	uint32_t names[SUBSCRIPTION_KINDS];
	uint32_t names_used, free_name, members_used, free_member;
	uint32_t text_used, text_live;
	uint32_t bucket[BUCKETS];
	Account account[SHARE_ACCOUNTS];
	/* The arrays `name`, `member` and `text` are not cleared at a start. */
	Name name[RESP_SUBSCRIPTIONS_MAX + 1];
	Member member[RESP_SUBSCRIPTIONS_MAX + 1];
	uint8_t text[RESP_CHANNEL_BYTES];
	Owner owner[];
} Channels;

static Channels *sh;

/* This process's copy of the patterns, and the value of Channels.pattern_changes when it was made. */
static CLIENT_STATE struct {
	Buf list;
	uint64_t changes;
} patterns;

size_t
resp_channels_shmem_size(int slots)
{
	return sizeof(Channels) + (size_t) slots * sizeof(Owner);
}

void
resp_channels_shmem_init(void *mem, int slots)
{
	sh = mem;
	memset(mem, 0, offsetof(Channels, name));
	memset(sh->owner, 0, (size_t) slots * sizeof(Owner));
}

/* ---- names and members: REQUIRES the lock */

static Slice
text_at(uint32_t at)
{
	KV_DEBUG_ASSERT(lwlock_mine(LWLOCK_CHANNELS, 0));
	return slice_of(sh->text + at + TEXT_HEAD, get_u32(sh->text + at + 4));
}

static uint16_t
bucket_of(Slice text)
{
	return (uint16_t) (hash64(text.data, text.len, 0) % BUCKETS);
}

/* Returns the number of the Name with this text, or 0 if there is none. */
static uint32_t
find_name(SubscriptionKind kind, Slice text)
{
	uint32_t i = sh->bucket[bucket_of(text)];

	while (i != 0 && (sh->name[i].kind != kind || !slice_eq(text_at(sh->name[i].at), text)))
		i = sh->name[i].next;
	return i;
}

static void
pack_text(void)
{
	uint32_t to = 0;

	for (uint32_t at = 0, size; at < sh->text_used; at += size) {
		Name *n = &sh->name[get_u32(sh->text + at)];

		size = TEXT_HEAD + (uint32_t) text_at(at).len;
		if (n->count == 0 || n->at != at)
			continue;
		memmove(sh->text + to, sh->text + at, size);
		n->at = to;
		to += size;
	}
	sh->text_used = to;
}

/*
 * Returns true if a user that has `own` of the `used` units may take `more`. A user may have half of what the others
 * leave of `size`.
 */
static bool
is_within_share(size_t own, size_t more, size_t used, size_t size)
{
	return own + more <= (size - (used - own)) / 2;
}

/* Adds a Name, and returns its number. Returns 0 if there is no room for its bytes. */
static uint32_t
add_name(SubscriptionKind kind, Slice text, uint16_t account)
{
	uint32_t size = TEXT_HEAD + (uint32_t) text.len, i = sh->free_name;
	uint16_t bucket = bucket_of(text);

	if (!is_within_share(sh->account[account].bytes, size, sh->text_live, RESP_CHANNEL_BYTES))
		return 0;
	if (sh->text_used + size > RESP_CHANNEL_BYTES)
		pack_text();
	if (i != 0)
		sh->free_name = sh->name[i].next;
	else
		i = ++sh->names_used;
	sh->name[i] = (Name){ .next = sh->bucket[bucket],
						  .at = sh->text_used,
						  .bucket = bucket,
						  .account = account,
						  .kind = (uint8_t) kind };
	sh->bucket[bucket] = i;
	put_u32(sh->text + sh->text_used, i);
	put_u32(sh->text + sh->text_used + 4, (uint32_t) text.len);
	if (text.len > 0)
		memcpy(sh->text + sh->text_used + TEXT_HEAD, text.data, text.len);
	sh->text_used += size;
	sh->text_live += size;
	sh->account[account].bytes += size;
	sh->names[kind]++;
	return i;
}

static void
drop_name(uint32_t i)
{
	Name *n = &sh->name[i];
	uint32_t *link = &sh->bucket[n->bucket], size = TEXT_HEAD + (uint32_t) text_at(n->at).len;

	while (*link != i)
		link = &sh->name[*link].next;
	*link = n->next;
	n->next = sh->free_name;
	sh->free_name = i;
	sh->text_live -= size;
	sh->account[n->account].bytes -= size;
	sh->names[n->kind]--;
}

/* Adds one subscriber of a name, and returns the number of its Member. Returns 0 if there is no room. */
static uint32_t
add_member(uint32_t tally, SubscriptionKind kind, Slice text)
{
	uint16_t account = share_account();
	uint32_t name, i = sh->free_member;

	if (!is_within_share(sh->account[account].members, 1, sh->members, RESP_SUBSCRIPTIONS_MAX))
		return 0;
	name = find_name(kind, text);
	if (name == 0 && (name = add_name(kind, text, account)) == 0)
		return 0;
	if (i != 0)
		sh->free_member = sh->member[i].name;
	else
		i = ++sh->members_used;
	sh->member[i] = (Member){ .name = name, .tally = tally, .slot = my_slot_no, .account = account };
	sh->account[account].members++;
	sh->name[name].count++;
	sh->owner[my_slot_no].generation = atomic_load(&my_slot->generation);
	sh->owner[my_slot_no].members++;
	sh->members++;
	sh->pattern_changes += kind == TO_PATTERN;
	return i;
}

static void
stop_counting(Member *m)
{
	if (m->name == 0)
		return;
	sh->pattern_changes += sh->name[m->name].kind == TO_PATTERN;
	if (--sh->name[m->name].count == 0)
		drop_name(m->name);
	m->name = 0;
}

static void
drop_member(uint32_t i)
{
	Member *m = &sh->member[i];

	stop_counting(m);
	sh->owner[m->slot].members--;
	sh->account[m->account].members--;
	sh->members--;
	*m = (Member){ .name = sh->free_member, .slot = -1 };
	sh->free_member = i;
}

/* Drop the members of a backend that was killed. */
static void
sweep_slot(int slot)
{
	const Owner *o = &sh->owner[slot];
	const ProcSlot *p = procslot_get(slot);

	if (o->members == 0 ||
		(atomic_load(&p->state) == PROC_LIVE && atomic_load(&p->generation) == o->generation))
		return;
	for (uint32_t i = 1; i <= sh->members_used && o->members > 0; i++)
		if (sh->member[i].slot == slot)
			drop_member(i);
}

static void
lock_channels(void)
{
	uint64_t now = clock_mono_ns();

	lwlock_acquire(LWLOCK_CHANNELS, 0);
	if (now < sh->swept_ns + SWEEP_NS)
		return;
	sh->swept_ns = now;
	for (int slot = 0; slot < procslot_high_water(); slot++)
		sweep_slot(slot);
}

static void
unlock_channels(void)
{
	lwlock_release(LWLOCK_CHANNELS, 0);
}

/* ---- joining and leaving */

Status
resp_channels_full(void)
{
	return status_fail(ST_BATCH_TOO_LARGE,
					   RESP_CHANNELS_FULL
					   " may have %d subscriptions, whose names take %zu MB, and a user half "
					   "of what the others leave: unsubscribe, or use patterns",
					   RESP_SUBSCRIPTIONS_MAX, RESP_CHANNEL_BYTES >> 20);
}

static Status
refuse_member(void)
{
	uint64_t now = clock_mono_ns(), due = sh->next_log_ns;

	if (now >= due && atomic_compare_exchange_strong(&sh->next_log_ns, &due, now + LOG_NS))
		elog(LOG_LEVEL_WARNING,
			 "a subscription of the user \"%s\" was refused, because that user has too many: CLIENT LIST "
			 "shows "
			 "which connections have them",
			 identity()->user[0] != '\0' ? identity()->user : "default");
	return resp_channels_full();
}

Status
resp_channels_join(SubscriptionKind kind, Slice name, uint32_t *member)
{
	return resp_channels_join_for(0, kind, name, member);
}

Status
resp_channels_join_for(uint32_t tally, SubscriptionKind kind, Slice name, uint32_t *member)
{
	lock_channels();
	sweep_slot(my_slot_no);
	*member = add_member(tally, kind, name);
	unlock_channels();
	return *member != 0 ? ST_OK : refuse_member();
}

void
resp_channels_leave(uint32_t member)
{
	if (member == 0)
		return;
	lock_channels();
	drop_member(member);
	unlock_channels();
}

void
resp_channels_supersede(uint32_t tally)
{
	uint16_t account = share_account();

	KV_ASSERT(tally != 0);
	lock_channels();
	for (uint32_t i = 1; i <= sh->members_used; i++)
		if (sh->member[i].tally == tally && sh->member[i].account == account)
			stop_counting(&sh->member[i]);
	unlock_channels();
}

bool
resp_channels_is_superseded(uint32_t member)
{
	bool is_superseded;

	lock_channels();
	is_superseded = sh->member[member].name == 0;
	unlock_channels();
	return is_superseded;
}

/* ---- counting */

uint32_t
resp_channels_subscribers(SubscriptionKind kind, Slice name)
{
	uint32_t i, n;

	if (sh->members == 0)
		return 0;
	lock_channels();
	i = find_name(kind, name);
	n = i != 0 ? sh->name[i].count : 0;
	unlock_channels();
	return n;
}

uint32_t
resp_channels_names(SubscriptionKind kind)
{
	uint32_t n;

	lock_channels();
	n = sh->names[kind];
	unlock_channels();
	return n;
}

Status
resp_channels_list(SubscriptionKind kind, Buf *list)
{
	Status st = ST_OK;

	buf_clear(list);
	lock_channels();
	for (uint32_t i = 1, left = sh->names[kind]; left > 0 && st == ST_OK; i++) {
		const Name *n = &sh->name[i];
		size_t at = list->len;

		if (n->count == 0 || n->kind != kind)
			continue;
		left--;
		st = buf_append(list, sh->text + n->at, TEXT_HEAD + text_at(n->at).len);
		if (st == ST_OK)
			/* In the copied header, the subscriber count replaces the name's number. */
			put_u32(list->data + at, n->count);
	}
	unlock_channels();
	return st;
}

bool
resp_channels_next(Reader *list, Slice *name, uint32_t *subscribers)
{
	if (reader_left(list) == 0)
		return false;
	*subscribers = read_u32(list);
	*name = read_bytes(list, read_u32(list));
	return true;
}

Status
resp_channels_receivers(Slice channel, RespMatchBudget *budget, uint32_t *n)
{
	uint64_t changes;
	uint32_t subscribers;
	Reader list;
	Slice pattern;

	*n = resp_channels_subscribers(TO_CHANNEL, channel);
	changes = sh->pattern_changes;
	if (changes != patterns.changes)
		KV_TRY(resp_channels_list(TO_PATTERN, &patterns.list));
	patterns.changes = changes;
	if (patterns.list.len == 0)
		return ST_OK;
	list = reader_of(patterns.list.data, patterns.list.len);
	while (resp_channels_next(&list, &pattern, &subscribers)) {
		bool matches = false;

		KV_TRY(resp_match_next(pattern, channel, budget, &matches));
		*n += matches ? subscribers : 0;
	}
	return ST_OK;
}

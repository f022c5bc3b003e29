/*
 * fake_shards.h - several shards for tests of libkv, each on a loopback port with a thread for every connection.
 *
 * All of them look at one small table of keys, under one lock. What belongs to whom is in `owner`; the map that clients
 * are told is `told`, and may be older. A shard refuses what is not its own, and a stamp of another shard's session.
 */
#ifndef FAKE_SHARDS_H
#define FAKE_SHARDS_H

#include "common/shard_map.h"
#include "fake_server.h"

#define SHARDS 3
#define SHARDS_KEYS 256
#define SHARDS_PAGE 3

typedef struct FakeOwner {
	const char *start; /* ordered: a key; hashed: unused */
	uint16_t slot;     /* hashed */
	uint16_t shard;    /* 0: nobody */
	uint64_t move;
} FakeOwner;

typedef struct FakeEntry {
	char key[32], value[32];
	uint64_t version;
} FakeEntry;

typedef struct FakeShards FakeShards;
typedef struct FakeShard {
	FakeShards *all;
	uint16_t id, port;
	int listen_fd;
	pthread_t thread;
	_Atomic int connections, requests, maps, refusals;
} FakeShard;

struct FakeShards {
	Placement placement;
	FakeShard shard[SHARDS]; /* ids 1 to SHARDS */
	pthread_mutex_t lock;    /* of what stands from here on */
	uint64_t version;        /* of the map that is told */
	_Atomic bool alone;      /* HELLO does not tell that there is a map */
	FakeOwner owner[SHARDS], told[SHARDS];
	FakeEntry entry[SHARDS_KEYS]; /* in the order of places */
	size_t n;
	uint64_t clock;
	pthread_t serving[64];
	int fds[64], threads;
};

/* ---- keys ----------------------------------------------------------------- */

static inline int
fake_order(const FakeShards *s, Slice a, Slice b)
{
	int x = s->placement == PLACEMENT_HASHED ? shard_slot(a) : 0;
	int y = s->placement == PLACEMENT_HASHED ? shard_slot(b) : 0;

	return x != y ? x - y : slice_cmp(a, b);
}

static inline const FakeOwner *
fake_owner(const FakeShards *s, Slice key)
{
	int i = SHARDS - 1;

	while (i > 0 && (s->placement == PLACEMENT_HASHED ? shard_slot(key) < s->owner[i].slot
													  : slice_cmp(key, slice_str(s->owner[i].start)) < 0))
		i--;
	return &s->owner[i];
}

static inline FakeEntry *
fake_entry(FakeShards *s, Slice key)
{
	for (size_t i = 0; i < s->n; i++)
		if (slice_eq(slice_str(s->entry[i].key), key))
			return &s->entry[i];
	return NULL;
}

static inline void
fake_remove(FakeShards *s, const FakeEntry *e)
{
	size_t i = (size_t) (e - s->entry);

	memmove(&s->entry[i], &s->entry[i + 1], (s->n - i - 1) * sizeof *e);
	s->n--;
}

static inline void
fake_set(FakeShards *s, Slice key, Slice value)
{
	FakeEntry *e = fake_entry(s, key);
	size_t i = 0;

	assert_true(s->n < SHARDS_KEYS && key.len < sizeof e->key && value.len < sizeof e->value);
	if (e == NULL) {
		while (i < s->n && fake_order(s, slice_str(s->entry[i].key), key) < 0)
			i++;
		e = &s->entry[i];
		memmove(e + 1, e, (s->n - i) * sizeof *e);
		s->n++;
	}
	*e = (FakeEntry) { .version = ++s->clock };
	memcpy(e->key, key.data, key.len);
	memcpy(e->value, value.data, value.len);
}

/* ---- answers -------------------------------------------------------------- */

/* Where a range begins; NULL: the end of all. */
static inline void
fake_cut(const FakeShards *s, const FakeOwner *o, Buf *b)
{
	uint8_t slot[3] = { 2 };

	if (o == NULL || o == s->owner)
		fake_append(b, "", 1);
	else if (s->placement == PLACEMENT_HASHED) {
		slot[1] = (uint8_t) (o->slot >> 8);
		slot[2] = (uint8_t) o->slot;
		fake_append(b, slot, 3);
	} else {
		slot[0] = (uint8_t) strlen(o->start);
		fake_append(b, slot, 1);
		fake_append(b, o->start, slot[0]);
	}
}

static inline void
fake_refuse(FakeShard *me, int fd, const ProtoHeader *h, const FakeOwner *o)
{
	static const char text[] = "another shard has it"; /* with the 0 behind it */
	Buf b = { 0 };
	uint8_t shard[2];

	me->refusals++;
	/* Nobody has it: each names the next one. */
	put_u16(shard, o->shard != 0 ? o->shard : (uint16_t) (me->id % SHARDS + 1));
	fake_u64(&b, o->move);
	fake_append(&b, text, sizeof text);
	fake_append(&b, shard, 2);
	if (o->move > 0) { /* which places went there */
		fake_append(&b, "", 1);
		fake_cut(me->all, o, &b);
		fake_cut(me->all, o == &me->all->owner[SHARDS - 1] ? NULL : o + 1, &b);
	}
	fake_frame(fd, h, ST_WRONG_SHARD, b.data, b.len);
	buf_free(&b);
}

static inline void
fake_tell_map(FakeShards *s, uint16_t self, int fd, const ProtoHeader *h)
{
	ShardMap m = { .version = s->version, .placement = s->placement };
	uint8_t head[PROTO_SHARDS_HEAD] = { 0 }, slot[SHARDS][2];
	char name[SHARDS][8], address[SHARDS][32];
	Buf b = { 0 };

	put_u16(head, self);
	fake_append(&b, head, sizeof head);
	for (int i = 0; i < SHARDS; i++) {
		const FakeOwner *o = &s->told[i];
		ShardInfo info = { .id = s->shard[i].id };
		ShardRange r = { .shard = o->shard, .move = o->move };

		snprintf(name[i], sizeof name[i], "s%d", i + 1);
		snprintf(address[i], sizeof address[i], "127.0.0.1:%u", s->shard[i].port);
		info.name = slice_str(name[i]);
		info.addresses = slice_str(address[i]);
		slot[i][0] = (uint8_t) (o->slot >> 8);
		slot[i][1] = (uint8_t) o->slot;
		if (i > 0)
			r.start = s->placement == PLACEMENT_HASHED ? slice_of(slot[i], 2) : slice_str(o->start);
		fake_append(&m.shards.buf, &info, sizeof info);
		fake_append(&m.ranges.buf, &r, sizeof r);
	}
	assert_int_equal(shard_map_encode(&m, &b), ST_OK);
	fake_frame(fd, h, 0, b.data, b.len);
	shard_map_free(&m);
	buf_free(&b);
}

/* What SCAN, COUNT, ESTIMATE and DELETE_RANGE ask for. */
typedef struct FakeRange {
	uint32_t flags;
	Slice start, end, from;
	uint16_t first, last;
} FakeRange;

static inline FakeRange
fake_range(const Buf *request, size_t at)
{
	Reader r = reader_of(request->data + at, request->len - at);
	FakeRange out = { .flags = read_u32(&r), .last = SHARD_SLOTS - 1 };
	uint32_t s = read_u32(&r), n = read_u32(&r);

	out.start = read_bytes(&r, s);
	out.end = read_bytes(&r, n);
	if ((out.flags & PROTO_RANGE_SLOTS) != 0) {
		out.first = read_u16(&r);
		out.last = read_u16(&r);
		out.from = slice_of(r.p, reader_left(&r));
	} else
		assert_int_equal(reader_left(&r), 0);
	assert_true(reader_ok(&r));
	return out;
}

/* Another shard has some of it: who? */
static inline const FakeOwner *
fake_foreign(const FakeShards *s, uint16_t self, const FakeRange *r)
{
	for (int i = 0; i < SHARDS; i++) {
		const FakeOwner *o = &s->owner[i];
		bool touched;

		if (s->placement == PLACEMENT_HASHED)
			touched = o->slot <= r->last && (i == SHARDS - 1 || s->owner[i + 1].slot > r->first);
		else
			touched =
				((r->flags & PROTO_RANGE_UNBOUNDED) != 0 || slice_cmp(slice_str(o->start), r->end) < 0) &&
				(i == SHARDS - 1 || slice_cmp(slice_str(s->owner[i + 1].start), r->start) > 0);
		if (touched && o->shard != self)
			return o;
	}
	return NULL;
}

static inline bool
fake_asked(const FakeShards *s, const FakeRange *r, Slice key)
{
	bool reverse = (r->flags & PROTO_SCAN_REVERSE) != 0, after = (r->flags & PROTO_RANGE_AFTER_START) != 0;
	bool slots = (r->flags & PROTO_RANGE_SLOTS) != 0;
	uint16_t slot = shard_slot(key);
	int c;

	if (slice_cmp(key, r->start) < 0 || (!slots && after && slice_eq(key, r->start)) ||
		((r->flags & PROTO_RANGE_UNBOUNDED) == 0 && slice_cmp(key, r->end) >= 0))
		return false;
	if (!slots)
		return true;
	if (slot < r->first || slot > r->last)
		return false;
	c = r->from.len == 0 ? (reverse ? -1 : 1) : fake_order(s, key, r->from);
	return reverse ? c < 0 : c > 0 || (c == 0 && !after);
}

static inline void
fake_walk(FakeShard *me, int fd, const ProtoHeader *h, const Buf *request)
{
	FakeShards *s = me->all;
	size_t at = h->type == PROTO_DELETE_RANGE ? 12 : 32, count = 0;
	FakeRange r = fake_range(request, at);
	const FakeOwner *foreign = fake_foreign(s, me->id, &r);
	Buf items = { 0 }, answer = { 0 };
	char last[32] = "", next[32] = "";

	if ((h->type == PROTO_SCAN || h->type == PROTO_COUNT) && get_u64(request->data + 16) != 0 &&
		get_u64(request->data + 16) != 1000U * me->id) {
		fake_error(fd, h, ST_SNAPSHOT_GONE, 0, "a snapshot of another shard");
		return;
	}
	if (foreign != NULL) {
		fake_refuse(me, fd, h, foreign);
		return;
	}
	for (size_t i = 0; i < s->n && next[0] == '\0'; i++) {
		FakeEntry *e = &s->entry[(r.flags & PROTO_SCAN_REVERSE) != 0 ? s->n - 1 - i : i];
		uint8_t lengths[8];

		if (!fake_asked(s, &r, slice_str(e->key)))
			continue;
		if (count == SHARDS_PAGE) {
			memcpy(next, e->key, sizeof next);
			break;
		}
		count++;
		memcpy(last, e->key, sizeof last);
		put_u32(lengths, (uint32_t) strlen(e->key));
		put_u32(lengths + 4, (uint32_t) strlen(e->value));
		fake_append(&items, lengths, 8);
		fake_u64(&items, e->version);
		fake_u64(&items, 0);
		fake_append(&items, e->key, strlen(e->key));
		fake_append(&items, e->value, strlen(e->value));
		if (h->type == PROTO_DELETE_RANGE) {
			fake_remove(s, e);
			i--;
		}
	}
	if (h->type == PROTO_ESTIMATE) {
		for (int i = 0; i < 6; i++)
			fake_u64(&answer, 1);
	} else {
		fake_u64(&answer, 1000U * me->id);
		if (h->type == PROTO_SCAN) {
			fake_u64(&answer, count | (uint64_t) (next[0] != '\0') << 32);
			fake_append(&answer, items.data, items.len);
		} else {
			fake_u64(&answer, count);
			fake_u64(&answer, next[0] != '\0');
			if (next[0] != '\0')
				fake_append(&answer, h->type == PROTO_COUNT ? last : next,
							strlen(h->type == PROTO_COUNT ? last : next));
		}
	}
	fake_frame(fd, h, 0, answer.data, answer.len);
	buf_free(&items);
	buf_free(&answer);
}

static inline void
fake_read_keys(FakeShard *me, int fd, const ProtoHeader *h, const Buf *request)
{
	FakeShards *s = me->all;
	Reader r = reader_of(request->data + PROTO_READ_PREFIX, request->len - PROTO_READ_PREFIX);
	uint64_t n = h->type == PROTO_MGET ? read_u64(&r) : 1;
	Buf b = { 0 };

	if (h->type == PROTO_MGET) {
		fake_u64(&b, 1000U * me->id);
		fake_u64(&b, n);
	}
	for (uint64_t i = 0; i < n; i++) {
		uint32_t len = h->type == PROTO_MGET ? read_u32(&r) : (uint32_t) reader_left(&r);
		Slice key = read_bytes(&r, len);
		const FakeEntry *e = fake_entry(s, key);
		const FakeOwner *o = fake_owner(s, key);

		if (o->shard != me->id) {
			fake_refuse(me, fd, h, o);
			buf_free(&b);
			return;
		}
		if (h->type == PROTO_GET && e == NULL) {
			fake_error(fd, h, ST_NOT_FOUND, 0, "no such key");
			return;
		}
		if (h->type == PROTO_MGET)
			fake_u64(&b, e != NULL ? 1 | (uint64_t) strlen(e->value) << 32 : 0);
		fake_u64(&b, e != NULL ? e->version : 0);
		fake_u64(&b, 0);
		if (e != NULL)
			fake_append(&b, e->value, strlen(e->value));
	}
	fake_frame(fd, h, 0, b.data, b.len);
	buf_free(&b);
}

/* Puts and deletes; conditions are not looked at. */
static inline void
fake_write_keys(FakeShard *me, int fd, const ProtoHeader *h, const Buf *request)
{
	FakeShards *s = me->all;
	Reader r = reader_of(request->data, request->len);
	uint32_t prefix = read_u32(&r);
	uint8_t answer[8];

	(void) read_u32(&r);
	if ((prefix >> 8 & PROTO_WRITE_STAMPED) != 0) {
		if (read_u64(&r) / 1000 != me->id) {
			fake_error(fd, h, ST_SESSION_EXPIRED, 0, "a session of another shard");
			return;
		}
		(void) read_bytes(&r, 16);
	}
	if (h->type == PROTO_BATCH)
		(void) read_u64(&r);
	while (reader_left(&r) > 0) {
		const uint8_t *head = reader_take(&r, PROTO_OP_HEADER);
		Slice key = read_bytes(&r, get_u32(head + 4)), value = read_bytes(&r, get_u32(head + 8));
		const FakeOwner *o = fake_owner(s, key);
		const FakeEntry *e = fake_entry(s, key);

		(void) read_bytes(&r, get_u32(head + 12));
		assert_true(reader_ok(&r));
		if (o->shard != me->id) {
			fake_refuse(me, fd, h, o);
			return;
		}
		if (head[0] == 1)
			fake_set(s, key, value);
		else if (head[0] == 2 && e != NULL)
			fake_remove(s, e);
		else if (head[0] == PROTO_OP_DELETE_RANGE)
			for (size_t i = s->n; i-- > 0;)
				if (slice_cmp(slice_str(s->entry[i].key), key) >= 0 &&
					(value.len == 0 || slice_cmp(slice_str(s->entry[i].key), value) < 0))
					fake_remove(s, &s->entry[i]);
	}
	put_u64(answer, ++s->clock);
	fake_frame(fd, h, 0, answer, sizeof answer);
}

static inline void
fake_shard_answer(FakeShard *me, int fd, const ProtoHeader *h, const Buf *request)
{
	uint8_t session[16] = { 0 };

	me->requests += h->type != PROTO_SHARDS && h->type != PROTO_SESSION && h->type != PROTO_PING;
	switch (h->type) {
	case PROTO_SHARDS:
		me->maps++;
		fake_tell_map(me->all, me->id, fd, h);
		return;
	case PROTO_SESSION:
		put_u64(session, 1000U * me->id);
		put_u64(session + 8, get_u64(request->data + 8));
		fake_frame(fd, h, 0, session, sizeof session);
		return;
	case PROTO_PING:
		fake_frame(fd, h, 0, request->data, request->len);
		return;
	case PROTO_GET:
	case PROTO_MGET:
		fake_read_keys(me, fd, h, request);
		break;
	case PROTO_SCAN:
	case PROTO_COUNT:
	case PROTO_ESTIMATE:
	case PROTO_DELETE_RANGE:
		fake_walk(me, fd, h, request);
		break;
	default:
		fake_write_keys(me, fd, h, request);
	}
}

/* ---- threads -------------------------------------------------------------- */

typedef struct FakeLink {
	FakeShard *shard;
	int fd;
} FakeLink;

static void *
fake_link_main(void *arg)
{
	FakeLink link = *(FakeLink *) arg;
	Fake f = { .mapped = !link.shard->all->alone };
	ProtoHeader h;

	free(arg);
	if (fake_hello(&f, link.fd)) {
		while (fake_request(&f, link.fd, &h)) {
			pthread_mutex_lock(&link.shard->all->lock);
			fake_shard_answer(link.shard, link.fd, &h, &f.last);
			pthread_mutex_unlock(&link.shard->all->lock);
		}
	}
	buf_free(&f.last);
	shutdown(link.fd, SHUT_RDWR); /* closed at the end: its number stays its own */
	return NULL;
}

static void *
fake_shard_main(void *arg)
{
	FakeShard *me = arg;
	FakeShards *s = me->all;
	int fd;

	while ((fd = accept(me->listen_fd, NULL, NULL)) >= 0) {
		FakeLink *link = malloc(sizeof *link);

		*link = (FakeLink) { .shard = me, .fd = fd };
		me->connections++;
		pthread_mutex_lock(&s->lock);
		assert_true(s->threads < 64);
		s->fds[s->threads] = fd;
		assert_int_equal(pthread_create(&s->serving[s->threads++], NULL, fake_link_main, link), 0);
		pthread_mutex_unlock(&s->lock);
	}
	return NULL;
}

/* Three shards that have a third each: up to "h", "p", or by slots. */
static inline void
fake_shards_start(FakeShards *s, Placement placement)
{
	static const char *const starts[SHARDS] = { "", "h", "p" };

	*s = (FakeShards) { .placement = placement, .version = 1 };
	pthread_mutex_init(&s->lock, NULL);
	for (int i = 0; i < SHARDS; i++) {
		FakeShard *me = &s->shard[i];
		int n;

		s->owner[i] =
			(FakeOwner) { .start = starts[i], .slot = (uint16_t) (i * 5461), .shard = (uint16_t) (i + 1) };
		s->told[i] = s->owner[i];
		me->all = s;
		me->id = (uint16_t) (i + 1);
		assert_int_equal(net_listen("127.0.0.1", 0, 16, &me->listen_fd, 1, &n, &me->port), ST_OK);
		n = fcntl(me->listen_fd, F_GETFL);
		assert_int_equal(fcntl(me->listen_fd, F_SETFL, n & ~O_NONBLOCK), 0);
		assert_int_equal(pthread_create(&me->thread, NULL, fake_shard_main, me), 0);
	}
}

static inline void
fake_shards_stop(FakeShards *s)
{
	for (int i = 0; i < SHARDS; i++) {
		shutdown(s->shard[i].listen_fd, SHUT_RDWR);
		pthread_join(s->shard[i].thread, NULL);
		close(s->shard[i].listen_fd);
	}
	for (int i = 0; i < s->threads; i++) {
		shutdown(s->fds[i], SHUT_RDWR);
		pthread_join(s->serving[i], NULL);
		close(s->fds[i]);
	}
	pthread_mutex_destroy(&s->lock);
}

/* Range number `i` goes to another shard. told: the map says so, too. */
static inline void
fake_move(FakeShards *s, int i, uint16_t shard, uint64_t move, bool told)
{
	pthread_mutex_lock(&s->lock);
	s->owner[i].shard = shard;
	s->owner[i].move = move;
	if (told) {
		s->told[i] = s->owner[i];
		s->version++;
	}
	pthread_mutex_unlock(&s->lock);
}

#endif

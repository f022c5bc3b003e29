/*
 * monitor.c - the ring of requests for MONITOR. Backends run it.
 *
 * MONITOR shows a client the requests that all processes of the node serve, and a slow reader must not delay them. So
 * they pass through a ring in shared memory, which overwrites its oldest records (backend/monitor.h).
 *
 * A writer reserves bytes by raising `end`, and copies its record there. The checksum covers the record's position. So
 * a reader tells a whole record from one that is half written, or overwritten, and nobody needs a lock.
 */
#include "backend/monitor.h"

#include "backend/attempt.h"
#include "backend/dump_login.h"
#include "backend/park.h"
#include "backend/slow_log.h"
#include "common/coding.h"
#include "common/hash.h"
#include "common/integer.h"

#define RING_BYTES ((size_t) 1 << 20)
#define RECORD_ALIGN 32
/* No word is cut below this length to make room for later ones. */
#define WORD_LEAST 128
#define LEASE_NS (3 * SECOND_NS)
/* A record that is not whole after this time is given up: its writer was killed or stopped. */
#define STUCK_NS SECOND_NS

/* The head of a record. The address, the command, the key and the words follow it, each after its length. */
typedef struct Head {
	/* The checksum of the rest of the record, and of the record's position. */
	uint64_t checksum;
	uint64_t time_us;
	/* The record's length, including this head. */
	uint16_t len;
	/* The words of the request are cut to this length. */
	uint16_t word_max;
	uint32_t words, key_len;
	uint8_t protocol, is_redis, database, unused;
} Head;

/* Any backend writes any field but `seed`. */
typedef struct Ring {
	/* When the readers' lease expires, or 0 if it has lapsed. */
	_Alignas(64) _Atomic uint64_t until_ns;
	_Atomic uint64_t lapses;
	uint64_t seed;
	_Alignas(64) _Atomic uint64_t end;
	_Alignas(64) uint8_t bytes[RING_BYTES];
} Ring;

static Ring *ring;

size_t
monitor_shmem_size(void)
{
	return sizeof(Ring);
}

void
monitor_shmem_init(void *mem)
{
	ring = memset(mem, 0, offsetof(Ring, bytes));
	ring->seed = clock_mono_ns();
}

static size_t
aligned(size_t len)
{
	return (len + RECORD_ALIGN - 1) / RECORD_ALIGN * RECORD_ALIGN;
}

static uint64_t
checksum_of(const uint8_t *record, size_t len, uint64_t at)
{
	return hash64(record + sizeof(uint64_t), len - sizeof(uint64_t), ring->seed + at);
}

/* ---- writers */

bool
monitor_is_on(void)
{
	uint64_t until_ns = atomic_load(&ring->until_ns);

	if (until_ns == 0 || clock_mono_ns() < until_ns)
		return until_ns != 0;
	if (!atomic_compare_exchange_strong(&ring->until_ns, &until_ns, 0))
		return until_ns != 0;
	atomic_fetch_add(&ring->lapses, 1);
	return false;
}

bool
monitor_look(void)
{
	if (monitor_is_on())
		return true;
	slow_review_limit();
	return false;
}

static void
publish_record(uint8_t *record, size_t len)
{
	uint64_t at = atomic_fetch_add(&ring->end, aligned(len)), checksum = checksum_of(record, len, at);
	size_t offset = at % RING_BYTES, first = (size_t) min_u64(len, RING_BYTES - offset);

	memcpy(record, &checksum, sizeof checksum);
	memcpy(ring->bytes + offset, record, first);
	memcpy(ring->bytes, record + first, len - first);
}

/* Appends as much of the word to the record as fits. Returns false if nothing of it fits. */
static bool
put_word(uint8_t *record, Head *h, Slice word)
{
	size_t room = (size_t) MONITOR_RECORD_MAX - h->len;

	if (room <= 4)
		return false;
	room = (size_t) min_u64(min_u64(room - 4, h->word_max), word.len);
	put_u32(record + h->len, (uint32_t) word.len);
	if (room > 0)
		memcpy(record + h->len + 4, word.data, room);
	h->len = (uint16_t) (h->len + 4 + room);
	return true;
}

/*
 * Returns the length to which the words have to be cut to fit into `room`. Long words are cut so that they do not hide
 * the later ones, as a script would hide its keys.
 */
static uint16_t
word_max_of(const Slice *words, size_t n, size_t room)
{
	for (size_t most = MONITOR_RECORD_MAX; most > WORD_LEAST; most -= most / 4) {
		size_t needed = 0;

		for (size_t i = 0; i < n && needed < room; i++)
			needed += 4 + (size_t) min_u64(words[i].len, most);
		if (needed < room)
			return (uint16_t) most;
	}
	return WORD_LEAST;
}

void
monitor_show(const RequestSummary *summary, const Slice *words, size_t n, bool from_script)
{
	uint8_t record[MONITOR_RECORD_MAX];
	char address[SLOW_TEXT] = "lua";
	Head h = { .time_us = clock_wall_us(),
			   .len = sizeof h,
			   .word_max = MONITOR_RECORD_MAX,
			   .words = (uint32_t) n,
			   .key_len = summary->key_len,
			   .protocol = (uint8_t) summary->protocol,
			   .is_redis = summary->is_redis,
			   .database = summary->database };

	if (dump_login_is_automatic(summary->protocol == SLOW_BINARY && !summary->is_redis ? summary->command
																					   : ""))
		return;
	if (!from_script)
		slow_sender_address(identity(), address);
	(void) put_word(record, &h, slice_str(address));
	(void) put_word(record, &h, slice_str(summary->command));
	(void) put_word(record, &h, summary_shown_key(summary));
	h.word_max = word_max_of(words, n, (size_t) MONITOR_RECORD_MAX - h.len);
	for (size_t i = 0; i < n && put_word(record, &h, words[i]); i++)
		continue;
	memcpy(record, &h, sizeof h);
	attempt_record(publish_record, record, h.len);
}

/* ---- readers */

void
monitor_renew(void)
{
	atomic_store(&ring->until_ns, clock_mono_ns() + LEASE_NS);
	slow_review_limit();
}

MonitorCursor
monitor_begin(void)
{
	monitor_renew();
	return (MonitorCursor){ .at = atomic_load(&ring->end), .lapses = atomic_load(&ring->lapses) };
}

static void
copy_out(uint64_t at, void *to, size_t len)
{
	size_t offset = at % RING_BYTES, first = (size_t) min_u64(len, RING_BYTES - offset);

	memcpy(to, ring->bytes + offset, first);
	memcpy((uint8_t *) to + first, ring->bytes, len - first);
}

bool
monitor_next_word(MonitorRecord *r, Slice *shown, size_t *len)
{
	if (r->bytes.len < 4)
		return false;
	*len = get_u32(r->bytes.data);
	*shown = slice_of(r->bytes.data + 4, (size_t) min_u64(min_u64(*len, r->word_max), r->bytes.len - 4));
	r->bytes = slice_of(shown->data + shown->len, r->bytes.len - 4 - shown->len);
	return true;
}

static void
take_field(MonitorRecord *r, void *to, size_t size)
{
	Slice word;
	size_t len;

	if (monitor_next_word(r, &word, &len))
		memcpy(to, word.data, (size_t) min_u64(word.len, size));
}

/* Reads the record at the position `at`, and returns its length, or 0 if there is no complete record. */
static size_t
read_record(uint64_t at, MonitorRecord *r)
{
	Head h;

	copy_out(at, &h, sizeof h);
	if (h.len < sizeof h || h.len > MONITOR_RECORD_MAX)
		return 0;
	memcpy(r->room, &h, sizeof h);
	copy_out(at + sizeof h, r->room + sizeof h, h.len - sizeof h);
	if (checksum_of(r->room, h.len, at) != h.checksum)
		return 0;
	r->time_us = h.time_us;
	r->words = h.words;
	r->summary = (RequestSummary){ .protocol = (SlowProtocol) h.protocol,
								   .is_redis = h.is_redis,
								   .database = h.database,
								   .key_len = h.key_len };
	r->bytes = slice_of(r->room + sizeof h, h.len - sizeof h);
	r->word_max = MONITOR_RECORD_MAX;
	memset(r->address, 0, sizeof r->address);
	take_field(r, r->address, sizeof r->address - 1);
	take_field(r, r->summary.command, sizeof r->summary.command - 1);
	take_field(r, r->summary.key, sizeof r->summary.key);
	r->word_max = h.word_max;
	return h.len;
}

MonitorFound
monitor_next(MonitorCursor *c, MonitorRecord *out)
{
	uint64_t lapses = atomic_load(&ring->lapses), end = atomic_load(&ring->end);
	size_t len;

	if (c->at == end) {
		bool lapsed = c->lapses != lapses;

		c->lapses = lapses;
		return lapsed ? MONITOR_LOST : MONITOR_NOTHING;
	}
	len = read_record(c->at, out);
	if (len > 0) {
		c->at += aligned(len);
		c->stuck_ns = 0;
		return MONITOR_RECORD;
	}
	if (c->stuck_ns == 0)
		c->stuck_ns = clock_mono_ns();
	if (end - c->at <= RING_BYTES && clock_mono_ns() < c->stuck_ns + STUCK_NS)
		return MONITOR_NOTHING;
	/*
	 * The record is lost. Continue with the next complete one, far enough ahead of the writers that overwrite the ring.
	 */
	c->at = end - c->at > RING_BYTES ? end - RING_BYTES / 2 : c->at + RECORD_ALIGN;
	while (c->at < end && read_record(c->at, out) == 0)
		c->at += RECORD_ALIGN;
	c->stuck_ns = 0;
	c->lapses = lapses;
	return MONITOR_LOST;
}

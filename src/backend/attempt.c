/*
 * attempt.c - buffers the statistics of a request until it is known that the request will not run again.
 *
 * A request may be attempted several times, for example after a conflict, but it has to count once
 * (backend/attempt.h). So the counts and records of an attempt wait here. They are published if the attempt completes
 * (is *through*), and dropped otherwise. Nothing waits here while a client is suspended (backend/park.h). If there is
 * no room, a count takes effect at once. Runs in a backend.
 */
#include "backend/attempt.h"

#include "common/kv_assert.h"
#include "common/process_local.h"

/* Each kind of command in a script needs about five counters, however often it is called. */
#define COUNTS_MAX 512
#define RECORD_BYTES_MAX ((size_t) 256 << 10)

typedef struct Count {
	AttemptCounter add;
	uint32_t which;
	uint64_t n;
} Count;

typedef struct RecordHead {
	AttemptPublisher publish;
	size_t len;
} RecordHead;

static PROCESS_LOCAL struct {
	int depth;
	AttemptStart innermost;
	size_t counts;
	/* The buffered records, each after its RecordHead. */
	Buf records;
	/* The bytes that have been published and removed from `records`. The offset AttemptStart.records includes them. */
	size_t published;
	Count count[COUNTS_MAX];
} waiting;

static void
publish_records(void)
{
	RecordHead h;

	for (size_t at = 0; at < waiting.records.len; at += sizeof h + h.len) {
		memcpy(&h, waiting.records.data + at, sizeof h);
		h.publish(waiting.records.data + at + sizeof h, h.len);
	}
	waiting.published += waiting.records.len;
	buf_free(&waiting.records);
}

void
attempt_begin(Attempt *a)
{
	a->outer = waiting.innermost;
	waiting.innermost = (AttemptStart){ waiting.counts, waiting.published + waiting.records.len };
	waiting.depth++;
}

void
attempt_keep(void)
{
	for (size_t i = waiting.innermost.counts; i < waiting.counts; i++)
		waiting.count[i].add(waiting.count[i].which, waiting.count[i].n);
	waiting.counts = waiting.innermost.counts;
	if (waiting.records.cap > 0)
		publish_records();
}

void
attempt_discard(void)
{
	size_t from = waiting.innermost.records;

	waiting.counts = waiting.innermost.counts;
	waiting.records.len = from > waiting.published ? from - waiting.published : 0;
}

void
attempt_end(const Attempt *a, bool is_through)
{
	KV_ASSERT(waiting.depth > 0);
	if (!is_through)
		attempt_discard();
	waiting.innermost = a->outer;
	if (--waiting.depth == 0)
		attempt_keep();
}

void
attempt_count(AttemptCounter add, uint32_t which, uint64_t n)
{
	for (size_t i = waiting.innermost.counts; i < waiting.counts; i++)
		if (waiting.count[i].which == which && waiting.count[i].add == add) {
			waiting.count[i].n += n;
			return;
		}
	if (waiting.depth > 0 && waiting.counts < COUNTS_MAX)
		waiting.count[waiting.counts++] = (Count){ add, which, n };
	else
		add(which, n);
}

uint64_t
attempt_counted(AttemptCounter add, uint32_t which)
{
	uint64_t sum = 0;

	for (size_t i = 0; i < waiting.counts; i++)
		if (waiting.count[i].which == which && waiting.count[i].add == add)
			sum += waiting.count[i].n;
	return sum;
}

void
attempt_record(AttemptPublisher publish, uint8_t *record, size_t len)
{
	const RecordHead h = { publish, len };
	Buf *records = &waiting.records;

	if (waiting.depth == 0 || records->len > RECORD_BYTES_MAX ||
		buf_reserve(records, sizeof h + len) != ST_OK) {
		publish_records();
		publish(record, len);
		return;
	}
	memcpy(records->data + records->len, &h, sizeof h);
	memcpy(records->data + records->len + sizeof h, record, len);
	records->len += sizeof h + len;
}

/*
 * get_run.c - looks up consecutive GETs of a pipeline together.
 *
 * A point read mostly waits for misses of the CPU's cache. op_get_many() overlaps those waits for several keys. A
 * request that is incomplete, is malformed, or asks for a version is left to cmd_get().
 */
#include "backend/activity.h"
#include "common/kv_assert.h"
#include "ipc/shortcut.h"
#include "kv_client.h"
#include "storage/shard.h"

typedef struct GetRun {
	int n;
	/* The number of requests that have been answered. The others wait until large answers have been sent. */
	int answered;
	/* Keys are hashed, so internal keys begin with their hash slots. */
	bool hashed;
	size_t longest;
	Request request[KVSTORE_BATCH_MAX];
	/* The internal key of each request. */
	Slice key[KVSTORE_BATCH_MAX];
	/* The offset in the client's input at which the last request ends. */
	size_t end;
} GetRun;

/* Is the frame a plain GET, at_least 0, with the freshness and deadline of the run's first one? */
static bool
joins_run(const GetRun *run, const Request *r)
{
	const uint8_t *p = r->payload;

	if (r->header.type != PROTO_GET || r->header.flags != 0 || r->header.status != 0)
		return false;
	if (r->header.length <= PROTO_READ_PREFIX || r->header.length > run->longest)
		return false;
	if (p[0] > READ_LOCAL || p[1] != 0 || p[2] != 0 || p[3] != 0 || get_u64(p + 8) != 0)
		return false;
	return run->n == 0 || get_u64(run->request[0].payload) == get_u64(p);
}

static void
add_get(GetRun *run, const Request *r)
{
	/* The last bytes of the prefix, decoded and 0, are where the beginning of the internal key goes. */
	Slice key = slice_of(r->payload + PROTO_READ_PREFIX, r->header.length - PROTO_READ_PREFIX);

	run->key[run->n] = run->hashed ? op_key_hashed(key, KEYSPACE_USER) : op_key_plain(key, KEYSPACE_USER);
	run->request[run->n++] = *r;
}

/* Fills *run with `r` and the complete, well-formed GETs that follow it in the input. */
static void
gather_gets(Client *c, const Request *r, GetRun *run)
{
	Request next;
	bool shards = shard_number() != 0;
	RouteDestination destination;

	run->n = 0;
	run->hashed = shard_is_hashed();
	run->longest = PROTO_READ_PREFIX + op_key_max();
	run->end = c->in_at;
	if (!joins_run(run, r))
		return;
	add_get(run, r);
	while (run->n < KVSTORE_BATCH_MAX && c->in.len - run->end >= PROTO_HEADER_SIZE) {
		uint8_t *p = c->in.data + run->end;

		proto_get_header(p, &next.header);
		next.payload = p + PROTO_HEADER_SIZE;
		if (next.header.length > c->in.len - run->end - PROTO_HEADER_SIZE || !joins_run(run, &next) ||
			!proto_crc_ok(p, &next.header) || (shards && !routing_stays(kv_client(c), &next, &destination)))
			return;
		add_get(run, &next);
		run->end += PROTO_HEADER_SIZE + next.header.length;
	}
}

/*
 * Looks up the keys from index `from` on, and answers as many as one op_get_many() has settled and the output takes.
 * Sets *done to the index of the first request that is left.
 */
static Status
answer_some(Client *c, GetRun *run, int from, int *done)
{
	Entry entry[KVSTORE_BATCH_MAX];
	Status found[KVSTORE_BATCH_MAX];
	int n = op_get_many(c, run->key + from, run->n - from, entry, found);

	KV_ASSERT(n <= run->n - from);
	for (int i = 0; i < n && (i == 0 || c->out.len < OUT_FLUSH_BYTES); i++) {
		const Request *r = &run->request[from + i];
		Status st = found[i];

		*done = from + i + 1;
		if (st == ST_OK) {
			KV_TRY(answer_value(c, r, &entry[i]));
			continue;
		}
		st = op_found(c, run->key[from + i], st, &entry[i]);
		KV_TRY(st == ST_OK ? answer_value(c, r, &entry[i]) : answer_error(c, r, st, 0));
	}
	return ST_OK;
}

static Status
answer_run(Client *c, GetRun *run)
{
	run->answered = 0;
	do
		KV_TRY(answer_some(c, run, run->answered, &run->answered));
	while (run->answered < run->n && c->out.len < OUT_FLUSH_BYTES);
	return ST_OK;
}

static Status
refuse_run(Client *c, GetRun *run, Status st)
{
	run->answered = run->n;
	for (int i = 0; i < run->n; i++)
		KV_TRY(answer_error(c, &run->request[i], st, 0));
	return ST_OK;
}

/* Answers the GETs at one snapshot, and once more if a key had expired by the clock but not yet by log time. */
static Status
answer_at_once(Client *c, GetRun *run, const ReadOptions *o)
{
	size_t out_start = c->out.len;
	Status st = op_begin_read(c, o);

	if (st != ST_OK)
		return refuse_run(c, run, st);
	KV_TRY(answer_run(c, run));
	if (!op_read_again(c, out_start, &st))
		return ST_OK;
	if (st == ST_OK)
		st = op_begin_read(c, o);
	return st == ST_OK ? answer_run(c, run) : refuse_run(c, run, st);
}

/*
 * Restores the bytes that the internal keys have overwritten, so that the requests from `from` on can be decoded again.
 */
static void
restore_input(const GetRun *run, int from)
{
	for (int i = from; i < run->n; i++)
		memset(run->request[i].payload + PROTO_READ_PREFIX - OP_KEY_ROOM, 0, OP_KEY_ROOM);
}

Status
get_run(Client *c, const Request *r, bool *taken)
{
	GetRun run;
	ReadOptions o;

	*taken = false;
	/* Usually no request follows. */
	if (c->in_at == c->in.len)
		return ST_OK;
	gather_gets(c, r, &run);
	if (run.n < 2 || !shortcut_is_on(SHORTCUT_GET_RUN) || slow_wants_each()) {
		restore_input(&run, 0);
		return ST_OK;
	}
	*taken = true;
	shortcut_count(SHORTCUT_GET_RUN);
	o = (ReadOptions){ .freshness = (ReadFreshness) r->payload[0],
					   .timeout_ms = deadline_of(get_u32(r->payload + 4)) };
	KV_TRY(answer_at_once(c, &run, &o));
	restore_input(&run, run.answered);
	kv_client(c)->together = (uint32_t) run.answered;
	c->in_at = run.answered == run.n
				   ? run.end
				   : (size_t) (run.request[run.answered].payload - PROTO_HEADER_SIZE - c->in.data);
	for (int i = 1; i < run.answered; i++)
		count_command(PROTO_GET);
	activity_requests("get", (uint64_t) run.answered - 1);
	return ST_OK;
}

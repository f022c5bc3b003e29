/*
 * op_allowed.c - scans a range of which the client may read only some parts.
 *
 * The permitted parts are scanned one after the other. Filtering one scan of the whole range would not do, because
 * its cursor could pause at a forbidden key and reveal it. Between two parts the scan continues at their border,
 * which the client knows from its own grants.
 */
#include "ops_internal.h"
#include "port/clock.h"

/* A scan that has lasted this long pauses between two permitted parts of its range. */
#define PAUSE_NS UINT64_C(50000000)

/* The state of a scan of the permitted parts of a range: what is left of the range, and the present part. */
typedef struct AllowedParts {
	const KeyRange *range;
	bool reverse, over;
	/* The bounds of what is left. `from` moves up in a forward scan, and `to` moves down in a reverse one. */
	Buf from, to;
	bool unbounded;
	/* The bounds of the part of the range that is being visited. */
	Buf first, last;
	KeyRange part;
	uint64_t until_ns;
} AllowedParts;

static void
parts_free(AllowedParts *p)
{
	buf_free(&p->from);
	buf_free(&p->to);
	buf_free(&p->first);
	buf_free(&p->last);
}

static Status
parts_open(AllowedParts *p, const KeyRange *range, bool reverse)
{
	*p = (AllowedParts){ .range = range, .reverse = reverse, .unbounded = range->unbounded };
	p->until_ns = clock_mono_ns() + PAUSE_NS;
	if (shard_is_hashed())
		return status_fail(ST_BAD_REQUEST, "keys are hashed, so the keys that you may read are spread over "
										   "all slots: name a prefix of your grants");
	KV_TRY(buf_set(&p->from, range->start));
	return buf_set(&p->to, range->end);
}

/* Finds the first permitted part from p->from on or, in reverse, the last one before p->to. */
static Status
find_part(AllowedParts *p, bool *found)
{
	Buf from = { 0 }, end = { 0 };
	bool last = false, more = true;
	Status st = buf_set(&from, slice_buf(&p->from));

	*found = false;
	while (st == ST_OK && more) {
		st = permissions_next_span(&from, slice_buf(&p->to), p->unbounded, &end, &last, &more);
		if (st != ST_OK || !more)
			break;
		*found = true;
		p->part = *p->range;
		p->part.allowed = false;
		p->part.unbounded = last;
		st = buf_set(&p->first, slice_buf(&from));
		if (st == ST_OK)
			st = buf_set(&p->last, last ? slice_of(NULL, 0) : slice_buf(&end));
		if (st == ST_OK)
			st = buf_set(&from, slice_buf(&end));
		more = p->reverse && !last;
	}
	buf_free(&from);
	buf_free(&end);
	return st;
}

/* Advances to the next permitted part. *found is false if none is left. */
static Status
next_part(AllowedParts *p, bool *found)
{
	*found = false;
	if (p->over)
		return ST_OK;
	KV_TRY(find_part(p, found));
	if (!*found)
		return ST_OK;
	p->part.start = slice_buf(&p->first);
	p->part.end = slice_buf(&p->last);
	p->part.after_start = p->range->after_start && slice_eq(p->part.start, p->range->start);
	p->over = p->reverse ? p->first.len == 0 : p->part.unbounded;
	if (p->over)
		return ST_OK;
	if (!p->reverse)
		return buf_set(&p->from, slice_buf(&p->last));
	p->unbounded = false;
	return buf_set(&p->to, slice_buf(&p->first));
}

/* Pauses the scan after a finished part if the caller has `enough`, or the time is up. *end is as for op_scan(). */
static Status
part_ended(Client *c, const AllowedParts *p, bool enough, ScanEnd *end)
{
	if (*end != SCAN_DONE || p->over || (!enough && clock_mono_ns() < p->until_ns))
		return ST_OK;
	*end = SCAN_PAUSED;
	return buf_set(&c->key, slice_buf(p->reverse ? &p->first : &p->last));
}

Status
op_scan_allowed(Client *c, const KeyRange *range, bool reverse, bool keys_only, ScanVisit visit, void *arg,
				ScanEnd *end)
{
	AllowedParts p;
	bool found = true;
	Status st = parts_open(&p, range, reverse);

	*end = SCAN_DONE;
	while (st == ST_OK && *end == SCAN_DONE) {
		st = next_part(&p, &found);
		if (st != ST_OK || !found)
			break;
		st = op_scan(c, &p.part, reverse, keys_only, visit, arg, end);
		if (st == ST_OK)
			st = part_ended(c, &p, false, end);
	}
	parts_free(&p);
	return st;
}

Status
op_count_allowed(Client *c, const KeyRange *range, uint32_t limit, uint64_t *count, ScanEnd *end)
{
	AllowedParts p;
	bool found = true;
	uint64_t n;
	Status st = parts_open(&p, range, false);

	*count = 0;
	*end = SCAN_DONE;
	while (st == ST_OK && *end == SCAN_DONE) {
		st = next_part(&p, &found);
		if (st != ST_OK || !found)
			break;
		st = op_count(c, &p.part, limit - (uint32_t) *count, &n, end);
		*count += st == ST_OK ? n : 0;
		if (st == ST_OK)
			st = part_ended(c, &p, *count == limit, end);
	}
	parts_free(&p);
	return st;
}

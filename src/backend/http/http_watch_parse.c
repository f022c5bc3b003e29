/*
 * http_watch_parse.c - the options of a request for /v1/watch.
 *
 * A *watch* sends an HTTP client the changes of a key or a range, from a position in the log, its *cursor*
 * (http_watch.h). Ranges are named as in a scan, and share that parser. A browser reconnects with the same URL, so its
 * cursor comes in the field Last-Event-ID instead.
 */
#include "common/integer.h"
#include "http_watch.h"

#define PROGRESS_MS 5000
#define PROGRESS_MIN_MS 10

static Status
take_key(void *q, Slice value)
{
	return http_take_word(&((HttpWatch *) q)->key, value, "key");
}

static Status
take_cursor(Slice value, const char *name, uint64_t *out)
{
	return integer_parse_u64(value, out)
			   ? ST_OK
			   : status_fail(ST_BAD_REQUEST, "%s must be a cursor: the value of \"next\", or a version",
							 name);
}

static Status
take_from(void *q, Slice value)
{
	return take_cursor(value, "from", &((HttpWatch *) q)->from);
}

static Status
take_previous(void *q, Slice value)
{
	return http_flag(value, "prev", &((HttpWatch *) q)->previous);
}

static Status
take_initial(void *q, Slice value)
{
	return http_flag(value, "initial", &((HttpWatch *) q)->initial);
}

static Status
take_expand(void *q, Slice value)
{
	return http_flag(value, "expand", &((HttpWatch *) q)->expand);
}

static Status
take_no_expiry(void *q, Slice value)
{
	return http_flag(value, "no_expiry", &((HttpWatch *) q)->no_expiry);
}

static Status
take_wait(void *q, Slice value)
{
	((HttpWatch *) q)->one_page = true;
	return http_wait_time(value, "wait", &((HttpWatch *) q)->wait_ms);
}

static Status
take_progress(void *q, Slice value)
{
	return http_wait_time(value, "progress", &((HttpWatch *) q)->progress_ms);
}

/* Refuses the read option at_least. A watch accepts only those read options that change nothing for it. */
static Status
refuse_at_least(void *q, Slice value)
{
	(void) q;
	(void) value;
	return status_fail(ST_BAD_REQUEST, "a watch begins at from=CURSOR, and does not take at_least");
}

static const HttpOption options[] = {
	{ "key", HTTP_READS, take_key },
	{ "prefix", HTTP_READS, http_scan_take_prefix },
	{ "start", HTTP_READS, http_scan_take_start },
	{ "end", HTTP_READS, http_scan_take_end },
	{ "keys", HTTP_READS, http_scan_take_keys },
	{ "readable", HTTP_READS, http_scan_take_readable },
	{ "from", HTTP_READS, take_from },
	{ "prev", HTTP_READS, take_previous },
	{ "initial", HTTP_READS, take_initial },
	{ "expand", HTTP_READS, take_expand },
	{ "no_expiry", HTTP_READS, take_no_expiry },
	{ "wait", HTTP_READS, take_wait },
	{ "progress", HTTP_READS, take_progress },
	{ "at_least", HTTP_READS, refuse_at_least },
};

/* Compute and check the watched range. A single key is stored as the range's start. */
static Status
make_range(HttpWatch *q)
{
	HttpScan *r = &q->range;

	if (q->key.data != NULL) {
		if (r->prefix.data != NULL || r->first.data != NULL || r->last.data != NULL)
			return status_fail(ST_BAD_REQUEST, "use key, or prefix, or start and end, but only one of them");
		r->first = q->key;
	}
	KV_TRY(http_scan_range(r));
	if (!r->unbounded && slice_cmp(http_scan_key(&r->start), http_scan_key(&r->end)) >= 0)
		return status_fail(ST_BAD_REQUEST, "the start of a range has to lie before its end");
	return q->key.data != NULL ? op_check_key(http_scan_key(&r->start)) : ST_OK;
}

Status
http_watch_parse(const HttpHead *h, HttpWatch *q)
{
	*q = (HttpWatch){ .progress_ms = PROGRESS_MS };
	KV_TRY(http_options(h, options, sizeof options / sizeof *options, q));
	q->range.terms.read.freshness = READ_LOCAL;
	if (q->progress_ms < PROGRESS_MIN_MS)
		q->progress_ms = PROGRESS_MIN_MS;
	/* A browser resumes with the same URL. It has an id only after the initial change was whole. */
	if (h->last_event_id.len > 0) {
		KV_TRY(take_cursor(h->last_event_id, "Last-Event-ID", &q->from));
		q->initial = false;
	}
	return make_range(q);
}

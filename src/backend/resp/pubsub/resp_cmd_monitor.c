/*
 * resp_cmd_monitor.c - MONITOR: the records of backend/monitor.h as lines in Redis' form. The monitor's backend.
 *
 * Many processes run requests, and none may wait for a monitor. So they append records to a ring in shared memory,
 * which this file polls.
 *
 * A user who may read all keys sees all arguments. Any other sees the command, and its first key if it may read that.
 */
#include "resp_monitor.h"

#include "backend/monitor.h"
#include "common/escape.h"
#include "common/kv_assert.h"
#include "resp_answer.h"
#include "resp_commands.h"
#include "resp_feed.h"

/* Writers wake no monitor, so the ring is polled. These are the intervals while records come, and while none do. */
#define BUSY_LOOK_NS (2 * MS_NS)
#define IDLE_LOOK_NS (20 * MS_NS)

static Status
put_byte(Buf *out, uint8_t c)
{
	static const char plain[] = "\\\"\n\r\t\a\b", escaped[] = "\\\"nrtab";
	const char *special = c != 0 ? strchr(plain, c) : NULL;

	if (special != NULL)
		return buf_append(out, (char[]){ '\\', escaped[special - plain] }, 2);
	return c >= ' ' && c <= '~' ? buf_append(out, &c, 1) : escape_hex(out, c);
}

/* Appends the part `shown` of a word in quotes. `len` is the length of the whole word. */
static Status
put_word(Buf *out, Slice shown, size_t len)
{
	KV_TRY(buf_append(out, " \"", 2));
	for (size_t i = 0; i < shown.len; i++)
		KV_TRY(put_byte(out, shown.data[i]));
	if (len > shown.len)
		KV_TRY(buf_printf(out, "... (%zu more bytes)", len - shown.len));
	return buf_append(out, "\"", 1);
}

static Status
put_text(Buf *out, const char *text)
{
	return put_word(out, slice_str(text), 0);
}

static Status
put_beginning(Buf *out, uint64_t us, int database, const char *address)
{
	return buf_printf(out, "+%llu.%06u [%d %s]", (unsigned long long) (us / 1000000),
					  (unsigned) (us % 1000000), database, address);
}

static Status
put_all_words(Buf *out, MonitorRecord *r)
{
	uint32_t left = r->words;
	Slice shown;
	size_t len;

	for (; monitor_next_word(r, &shown, &len); left--)
		KV_TRY(put_word(out, shown, len));
	return left > 0 ? buf_printf(out, " \"... (%u more arguments)\"", (unsigned) left) : ST_OK;
}

static Status
put_summary(Buf *out, const MonitorRecord *r)
{
	const RequestSummary *n = &r->summary;
	bool has_key = n->key_len > 0, visible = summary_key_is_visible(n);
	uint32_t named = 1U + (strchr(n->command, ' ') != NULL) + has_key;
	char name[2 * SLOW_TEXT];

	summary_redis_name(n, name);
	KV_TRY(put_text(out, name));
	if (has_key && visible)
		KV_TRY(put_word(out, summary_shown_key(n), n->key_len));
	return !visible || r->words > named ? put_text(out, "(hidden)") : ST_OK;
}

static Status
put_record(Buf *out, MonitorRecord *r)
{
	KV_TRY(put_beginning(out, r->time_us, r->summary.database, r->address));
	KV_TRY(r->words > 0 && permissions_on_all(PERM_READ) ? put_all_words(out, r) : put_summary(out, r));
	return buf_append(out, "\r\n", 2);
}

static Status
put_loss(Buf *out)
{
	KV_TRY(put_beginning(out, clock_wall_us(), 0, "kvd:0"));
	KV_TRY(put_text(out, "(requests are missing here, because this monitor fell behind)"));
	return buf_append(out, "\r\n", 2);
}

Status
resp_monitor_put_due(RespClient *k)
{
	Client *c = &k->client;
	uint64_t before = k->monitor.at, due_ns;
	MonitorFound found = MONITOR_NOTHING;
	MonitorRecord r;
	Status st;

	KV_DEBUG_ASSERT(k->monitors);
	permissions_refresh();
	st = permissions_command(ACCESS_MONITOR, "monitor");
	if (st != ST_OK) {
		KV_TRY(resp_put_error(&c->out, st, status_detail()));
		return ST_CLOSED;
	}
	monitor_renew();
	while (c->out.len < OUT_FLUSH_BYTES && (found = monitor_next(&k->monitor, &r)) != MONITOR_NOTHING)
		KV_TRY(found == MONITOR_RECORD ? put_record(&c->out, &r) : put_loss(&c->out));
	due_ns = clock_mono_ns() + (found != MONITOR_NOTHING  ? 0
								: k->monitor.at != before ? BUSY_LOOK_NS
														  : IDLE_LOOK_NS);
	if (c->due_ns == 0 || due_ns < c->due_ns)
		c->due_ns = due_ns;
	return ST_OK;
}

static Status
cmd_monitor(RespClient *k, const RespRequest *r)
{
	(void) r;
	if (k->monitors)
		/* As in Redis, a second MONITOR gets no answer. */
		return ST_OK;
	audit("monitor", slice_str(""), ST_OK);
	k->monitor = monitor_begin();
	k->monitors = true;
	resp_feed_settle(k);
	k->client.due_ns = clock_mono_ns();
	return resp_ok(k);
}

const RespCommand resp_monitor_commands[] = {
	{ "monitor", cmd_monitor, 1,
	  RESP_GATEWAY_REFUSES | RESP_ALONE | RESP_ADMIN | RESP_NO_MULTI | RESP_OF_CONNECTION, ACCESS_MONITOR,
	  RESP_NO_KEYS, PROTO_STATS, "server", "",
	  "Shows the requests of all clients of this node as they come." },
	{ 0 },
};

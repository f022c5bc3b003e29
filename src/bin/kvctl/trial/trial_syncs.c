/*
 * trial_syncs.c - kvctl trial: clients that wait for each write, and that syncs will slow down.
 *
 * Redis usually answers before a write is on disk, and a kvd cluster only afterwards. So a client that sends one write
 * at a time may become much slower. This file finds such clients in a recording of Redis' requests (trial.h).
 *
 * A batch is what a client has sent without waiting: adjacent lines of MONITOR that are close in time. A script or a
 * transaction is never divided. Each batch that writes waits for one sync.
 */
#include <stdlib.h>

#include "common/slice_take.h"
#include "port/clock.h"
#include "trial.h"

#define BATCH_GAP_US 20
#define SECOND_US 1000000
#define SAMPLES 200
/* A connection is reported if it would wait for syncs longer than this in its busiest second. */
#define WAIT_MAX_NS (SECOND_NS / 2)
/* A connection whose batches have this many requests on average counts as using pipelines. */
#define PIPELINE_REQUESTS 10

#define CLUSTER_FIX                                                                                          \
	"Use pipelines or several connections. A cluster adds a round trip between its nodes. kvd-redis-server " \
	"answers before the sync: see --for launcher."
#define LAUNCHER_FIX "Use pipelines or several connections, or change appendfsync always to everysec."

typedef struct Writer {
	/* The address of the connection. */
	Slice key;
	uint64_t last_us;
	bool in_multi, batch_writes;
	uint64_t batch_requests;
	/* The number of batches that contain a write, and the number of requests in those batches. */
	uint64_t batches, requests;
	uint64_t second_us, in_second, in_busiest_second;
	char name[TRIAL_CLIENT_MAX];
} Writer;

/* The slow connections of one host and name. */
typedef struct SlowClient {
	Slice key;
	/* The number of such connections, and the most writing batches that one of them sent in a second. */
	uint64_t connections, batches;
} SlowClient;

Status
trial_measure_write(Trial *t)
{
	Source *kvd = &t->scratch.redis;
	uint64_t took[SAMPLES];
	RedisValue v;

	KV_TRY(source_connect(kvd));
	for (int i = 0; i < SAMPLES; i++) {
		uint64_t start_ns = clock_mono_ns();

		KV_TRY(source_say(kvd, "SET kvd:trial %d", i));
		KV_TRY(source_expect(kvd, &v, NULL));
		took[i] = clock_mono_ns() - start_ns;
	}
	qsort(took, SAMPLES, sizeof *took, u64_order);
	t->write_ns = max_u64(took[SAMPLES / 2], 1);
	KV_TRY(source_say(kvd, "DEL kvd:trial"));
	return source_expect(kvd, &v, NULL);
}

/* ---- batches */

void
writers_begin(Writers *w)
{
	*w = (Writers){ .connections.entry_size = sizeof(Writer) };
}

static void
count_batch(Writer *c, uint64_t time_us)
{
	if (time_us - c->second_us >= SECOND_US) {
		c->second_us = time_us;
		c->in_second = 0;
	}
	c->batches++;
	c->in_busiest_second = max_u64(c->in_busiest_second, ++c->in_second);
}

Status
writers_record(Writers *w, const TrialRequest *r)
{
	Writer *c = key_table_entry(&w->connections, r->client);
	bool is_close;

	if (c == NULL)
		return ST_OUT_OF_MEMORY;
	is_close = slice_eq(w->last, r->client) && r->time_us - c->last_us <= BATCH_GAP_US;
	if (!is_close && !r->of_script && !c->in_multi) {
		c->batch_writes = false;
		c->batch_requests = 0;
	}
	w->last = r->client;
	c->last_us = r->time_us;
	c->batch_requests += !r->of_script && !c->in_multi;
	if (r->command->writes && !c->batch_writes) {
		c->batch_writes = true;
		count_batch(c, r->time_us);
	}
	if (c->batch_writes) {
		c->requests += c->batch_requests;
		c->batch_requests = 0;
	}
	if (word_is(r->word[0], "MULTI"))
		c->in_multi = true;
	else if (word_is(r->word[0], "EXEC") || word_is(r->word[0], "DISCARD") || word_is(r->word[0], "RESET"))
		c->in_multi = false;
	return ST_OK;
}

/* ---- findings */

static bool
is_slowed(const Trial *t, const Writer *c)
{
	return c->in_busiest_second * t->write_ns > WAIT_MAX_NS && c->requests < PIPELINE_REQUESTS * c->batches;
}

/*
 * Fills in the names of the connections from CLIENT LIST, whose lines are "id=5 addr=10.0.0.9:51234 ... name=importer".
 * If Redis refuses the command, the findings have no names.
 */
static Status
ask_for_names(Trial *t, Writers *w)
{
	RedisValue v;

	KV_TRY(trial_connect(t));
	KV_TRY(source_say(&t->source, "CLIENT LIST"));
	KV_TRY(source_answer(&t->source, &v, NULL));
	while (v.kind != REDIS_ERROR && v.text.len > 0) {
		Slice line = slice_take_until(&v.text, '\n');
		Writer *c = NULL;

		while (line.len > 0) {
			Slice value = slice_take_until(&line, ' '), field = slice_take_until(&value, '=');

			if (word_is(field, "addr"))
				c = key_table_find(&w->connections, value);
			else if (word_is(field, "name") && c != NULL && value.len > 0)
				(void) snprintf(c->name, sizeof c->name, ", %.*s", (int) value.len,
								(const char *) value.data);
		}
	}
	return ST_OK;
}

static Status
add_slow_client(KeyTable *clients, const Writer *c)
{
	char host[TRIAL_CLIENT_MAX], name[2 * TRIAL_CLIENT_MAX];
	SlowClient *client;

	trial_host_of(c->key, host);
	(void) snprintf(name, sizeof name, "%s%s", host, c->name);
	client = key_table_entry(clients, slice_str(name));
	if (client == NULL)
		return ST_OUT_OF_MEMORY;
	client->connections++;
	client->batches = max_u64(client->batches, c->in_busiest_second);
	return ST_OK;
}

static void
report_slow_client(Trial *t, const SlowClient *c, const char *took)
{
	char where[DOCTOR_NAME], wanted[COUNT_TEXT], possible[COUNT_TEXT], connections[COUNT_TEXT];
	const char *fix = t->for_launcher ? LAUNCHER_FIX : CLUSTER_FIX;

	(void) snprintf(where, sizeof where, "%.*s", (int) c->key.len, (const char *) c->key.data);
	count_text(c->batches, wanted, sizeof wanted);
	count_text(SECOND_NS / t->write_ns, possible, sizeof possible);
	count_text(c->connections, connections, sizeof connections);
	if (slice_has_prefix(c->key, slice_str("unix:")))
		trial_add(
			t, SEVERITY_UNCHECKED, "syncs", where, fix,
			"whether one connection makes all %s writes a second: MONITOR does not tell the clients of a "
			"Unix socket apart. A write takes %s here, so each would get at most %s",
			wanted, took, possible);
	else
		trial_add(
			t, SEVERITY_WARNING, "syncs", where, fix,
			"%s connection%s for each write, up to %s times a second. A write takes %s on this disk, so "
			"%s would get at most %s",
			connections, c->connections == 1 ? " waits" : "s wait", wanted, took,
			c->connections == 1 ? "it" : "each", possible);
}

Status
writers_report(Trial *t, Writers *w)
{
	KeyTable clients = { .entry_size = sizeof(SlowClient) };
	char took[COUNT_TEXT];
	bool has_names = t->is_unreachable; /* An unreachable Redis is not asked for names. */
	Status st = ST_OK;

	if (t->for_launcher && !t->always_syncs)
		return ST_OK;
	duration_text(t->write_ns, took, sizeof took);
	trial_add(t, SEVERITY_ADVICE, "syncs", t->work_dir,
			  "If kvd will use another kind of disk, name a folder on that one with --work-dir.",
			  "a write and its sync take %s in this folder", took);
	for (size_t i = 0; st == ST_OK && i < w->connections.n; i++) {
		const Writer *c = key_table_at(&w->connections, i);

		if (!is_slowed(t, c))
			continue;
		st = has_names ? ST_OK : ask_for_names(t, w);
		has_names = true;
		if (st == ST_OK)
			st = add_slow_client(&clients, c);
	}
	for (size_t i = 0; i < clients.n; i++)
		report_slow_client(t, key_table_at(&clients, i), took);
	key_table_free(&clients);
	return st;
}

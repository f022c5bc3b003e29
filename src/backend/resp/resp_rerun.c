/*
 * resp_rerun.c - keeps and restores the state of a connection whose pipeline may run again (resp_rerun.h). A backend.
 *
 * Only a few commands that change the connection run while answers are held: those with RESP_PURE or RESP_FOLLOWS. All
 * others, such as WATCH and HELLO, first wait for the commit. So only the database and the MULTI have to be kept.
 */
#include "resp_rerun.h"

#include "cluster/resp_forward.h"
#include "port/net_state.h"
#include "commands/resp_key_specs.h"
#include "resp_multi.h"
#include "resp_outage.h"
#include "syntax/resp_word.h"

/* An element of RespClient.earlier_states: the connection before a request that has changed it. */
typedef struct EarlierState {
	/* The offset in the input at which the request ends. */
	size_t end;
	int database;
	bool lacks_database;
	/* The MULTI that the request has ended, or NULL. */
	struct RespMulti *multi;
} EarlierState;

static EarlierState *
states_of(const RespClient *k, size_t *n)
{
	*n = ARRAY_COUNT(k->earlier_states);
	return k->earlier_states.items;
}

/* Forwarded requests and CALLs do not wait, because their sender asks the next leader by itself. */
void
resp_rerun_set_limit(RespClient *k, bool for_pop)
{
	int limit_ms = for_pop && resp_outage_pop_waits(k) ? ROUTE_RECALL_FOREVER : RESP_PATIENCE_MS;

	k->client.leader_wait.limit_ms = k->called || k->router.from_node ? 0 : limit_ms;
	k->router.write_expires = false;
}

static bool
is_lone_request(const RespClient *k, size_t end)
{
	const Client *c = &k->client;

	return end == c->in.len && c->run.ops == 0 && !c->held.has_record && !route_gathers(&k->router) &&
		   !resp_pipeline_follows_write(k);
}

bool
resp_rerun_is_lone_worker_request(const RespClient *k, size_t end)
{
	return is_lone_request(k, end) && resp_outage_is_worker();
}

static void
set_limit_of_write(RespClient *k, bool is_endless)
{
	resp_rerun_set_limit(k, is_endless);
	k->router.write_expires = k->client.leader_wait.limit_ms == ROUTE_RECALL_FOREVER;
}

/*
 * Celery's worker takes and releases this lock first of all after each reconnect, and exits after any error. Other
 * locks must not wait so long, because their holder would learn of its lock only after that has expired.
 */
bool
resp_rerun_is_celery_lock(const RespRequest *r)
{
	const Slice name = slice_str("unacked_mutex");

	if (r->n == 6)
		return slice_has_suffix(r->arg[1], name) && resp_command_is(r->command, "set");
	return r->n == 5 && slice_has_suffix(r->arg[3], name) && resp_command_is(r->command, "evalsha");
}

/*
 * Celery stores and publishes the state of a job in one MULTI. After an error it marks the job as failed, although the
 * job has finished. An option may put a prefix before the key's name.
 */
static bool
is_celery_result(const RespRequest *r)
{
	if (!resp_command_is_among(r->command, "publish set setex"))
		return false;
	for (Slice rest = r->arg[1]; rest.len > 0; rest = slice_after(rest, 1))
		if (slice_has_prefix(rest, slice_str("celery-task-meta-")))
			return true;
	return false;
}

static bool
is_option(Slice word)
{
	static const char *const options[] = { "nx", "xx", "gt", "lt", "ch", "incr" };

	for (size_t i = 0; i < sizeof options / sizeof *options; i++)
		if (resp_is_word(word, options[i]))
			return true;
	return false;
}

/* Options follow the key, or come last. Data that looks like one only shortens the wait. */
bool
resp_rerun_is_idempotent(const RespRequest *r)
{
	return (r->command->flags & RESP_IDEMPOTENT) != 0 &&
		   (r->n < 4 || (!is_option(r->arg[2]) && !is_option(r->arg[r->n - 1])));
}

bool
resp_rerun_is_idempotent_in_multi(const RespRequest *r)
{
	return resp_rerun_is_idempotent(r) || is_celery_result(r);
}

/*
 * Celery's worker declares its queues, and takes and acknowledges its jobs, by such commands, and exits after any
 * error. If the library gives up during the wait and repeats one, no harm is done.
 */
void
resp_rerun_set_limit_for_idempotent(RespClient *k)
{
	set_limit_of_write(k, resp_rerun_is_lone_worker_request(k, k->client.in_at));
}

/*
 * An error would lose the elements of a pop, so a library that gives up during the wait loses no more. The lock is a
 * sign of a worker, too, because it comes before the first blocking command at a new node.
 */
void
resp_rerun_set_limit_for_request(RespClient *k, const RespRequest *r)
{
	if (resp_rerun_is_celery_lock(r))
		resp_outage_record_worker();
	if ((r->command->flags & RESP_POPS) != 0)
		set_limit_of_write(k, is_lone_request(k, k->client.in_at));
	else
		resp_rerun_set_limit_for_idempotent(k);
}

void
resp_rerun_forget(RespClient *k)
{
	size_t n;
	const EarlierState *all = states_of(k, &n);

	for (size_t i = 0; i < n; i++)
		resp_multi_free(all[i].multi);
	buf_free(&k->earlier_states.buf);
}

/* Saves a state if requests may have to run again, and returns true if it did. A single node never drops records. */
static bool
save_state(RespClient *k, const EarlierState *state)
{
	if (!k->client.held.has_record || k->client.leader_wait.limit_ms == 0 || wal_alone())
		return false;
	if (buf_append(&k->earlier_states.buf, state, sizeof *state) == ST_OK)
		return true;
	/* Nothing can run again, so a dropped write stays in doubt. */
	k->client.leader_wait.limit_ms = 0;
	return false;
}

void
resp_rerun_save_database(RespClient *k)
{
	(void) save_state(k, &(EarlierState){ k->client.in_at, k->database, k->lacks_database, NULL });
}

bool
resp_rerun_save_multi(RespClient *k)
{
	EarlierState state = { k->client.in_at, k->database, k->lacks_database, k->multi };

	/* The commands of the EXEC may have selected another database. */
	if (resp_multi_executes(k))
		resp_multi_first_database(k->multi, &state.database, &state.lacks_database);
	return save_state(k, &state);
}

/*
 * Checks that a dropped write may run again. A client that has closed its connection may have sent the write to another
 * node (rule G8), and a blocking pop must take nothing for it (rule B2). If the client has only closed its sending
 * side, it still reads, so any other write gets an error.
 */
static Status
check_still_wanted(RespClient *k)
{
	const Client *c = &k->client;
	NetState socket = resp_owns_connection(k) ? net_state(c->conn.fd) : NET_OPEN;
	bool is_pop =
		k->block != NULL || (c->leader_wait.limit_ms == ROUTE_RECALL_FOREVER && !k->router.write_expires);

	if (socket == NET_ENDED || socket == NET_INPUT_ENDED) {
		k->batch.is_in_doubt = !is_pop;
		return status_fail(ST_CLOSED, "client closed the connection");
	}
	return route_check_expiry(&k->router, c->leader_wait.since_ns);
}

/* The other parts of a request that spans shards may be done, so the refusal goes to the code that combines them. */
Status
resp_rerun_prepare(RespClient *k)
{
	Status st = check_still_wanted(k);

	if (st != ST_OK) {
		k->client.closing = k->cut_off = true;
		route_checkpoint(&k->router, k->batch.held_from, k->client.out.len);
		return st;
	}
	if (k->span != NULL || k->split != NULL) {
		k->router.final = true;
		return ST_OK;
	}
	route_checkpoint(&k->router, k->batch.held_from, k->client.out.len);
	k->router.tries = (RouteTries){ 0 };
	return ST_OK;
}

/*
 * No write runs inside an open MULTI. So the dropped request is the EXEC of the first MULTI that has ended since,
 * or it came before that MULTI began.
 */
void
resp_rerun_restore(RespClient *k, size_t end)
{
	size_t n, first = 0;
	EarlierState *all = states_of(k, &n);
	bool is_exec = false;

	while (first < n && all[first].end < end)
		first++;
	if (first < n) {
		k->database = all[first].database;
		k->lacks_database = all[first].lacks_database;
		k->entered = false;
	}
	while (first < n && all[first].multi == NULL)
		first++;
	if (first < n) {
		resp_multi_free(k->multi);
		k->multi = all[first].multi;
		all[first].multi = NULL;
		is_exec = all[first].end == end;
	}
	resp_multi_go_back(k, is_exec);
	resp_rerun_forget(k);
}

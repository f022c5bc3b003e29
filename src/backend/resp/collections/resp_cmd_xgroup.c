/*
 * resp_cmd_xgroup.c - XGROUP: creates, moves and removes consumer groups and their consumers.
 *
 * A consumer group shares the entries of a stream among its readers, and remembers the last id that it has delivered.
 * Groups are stored with the stream (types/stream.h), so these commands are replicated writes of its key. Each run_*()
 * function gets the opened stream from resp_stream_run().
 */
#include "resp_stream.h"

enum { KEY = 2, GROUP = 3, ID = 4, CONSUMER = 4, OPTIONS = 5 }; /* The indexes of XGROUP's arguments. */

typedef struct GroupOptions {
	bool make_stream;
	int64_t entries_read;
} GroupOptions;

static Status
parse_options(const RespRequest *r, GroupOptions *o)
{
	*o = (GroupOptions){ .entries_read = STREAM_READ_UNKNOWN };
	for (int i = OPTIONS; i < r->n; i++) {
		if (resp_is_word(r->arg[i], "mkstream") && resp_command_is(r->command, "xgroup|create")) {
			o->make_stream = true;
			continue;
		}
		if (!resp_is_word(r->arg[i], "entriesread") || i + 1 == r->n)
			return resp_wrong_subcommand(r, "XGROUP");
		KV_TRY(resp_integer(r->arg[++i], NULL, &o->entries_read));
		if (o->entries_read < STREAM_READ_UNKNOWN)
			return resp_mistake("value for ENTRIESREAD must be positive or -1");
	}
	return ST_OK;
}

static Status
check_exists(const RespStream *x)
{
	if (x->c->exists)
		return ST_OK;
	return resp_mistake(
		"The XGROUP subcommand requires the key to exist. Note that for CREATE you may want to use "
		"the MKSTREAM option to create an empty stream automatically.");
}

static Status
find_group(RespStream *x, StreamGroup *g, bool *found)
{
	KV_TRY(check_exists(x));
	return resp_find_group(x, x->r->arg[GROUP], NO_GROUP_FOR_KEY, g, found);
}

static Status
run_create(RespStream *x, void *options)
{
	const GroupOptions *o = options;
	StreamGroup g = { .name = x->r->arg[GROUP],
					  .last_id = x->s.counters.last_id,
					  .entries_read = o->entries_read };
	StreamGroup old;
	Status st;

	if (!o->make_stream)
		KV_TRY(check_exists(x));
	if (x->r->n > OPTIONS + 3)
		return resp_wrong_subcommand(x->r, "XGROUP");
	if (!resp_is_word(x->r->arg[ID], "$"))
		KV_TRY(resp_parse_id(x->r->arg[ID], &g.last_id));
	st = stream_group_find(&x->s, g.name, &old);
	if (st != ST_NOT_FOUND)
		return st == ST_OK ? resp_error(x->k, "BUSYGROUP Consumer Group name already exists") : st;
	KV_TRY(stream_group_put(&x->s, &g));
	KV_TRY(resp_stream_save(x, CAUSE_XGROUP_CREATE));
	return resp_ok(x->k);
}

static Status
run_setid(RespStream *x, void *options)
{
	StreamGroup g;
	bool found;

	KV_TRY(find_group(x, &g, &found));
	if (!found)
		return ST_OK;
	if (x->r->n > OPTIONS + 2)
		return resp_wrong_subcommand(x->r, "XGROUP");
	g.last_id = x->s.counters.last_id;
	g.entries_read = ((const GroupOptions *) options)->entries_read;
	if (!resp_is_word(x->r->arg[ID], "$"))
		KV_TRY(resp_parse_any_id(x->r->arg[ID], &g.last_id));
	KV_TRY(stream_group_put(&x->s, &g));
	KV_TRY(resp_stream_save(x, CAUSE_XGROUP_SETID));
	return resp_ok(x->k);
}

static Status
run_destroy(RespStream *x, void *unused)
{
	StreamGroup g;
	Status st;

	(void) unused;
	KV_TRY(check_exists(x));
	st = stream_group_find(&x->s, x->r->arg[GROUP], &g);
	if (st != ST_OK)
		return st == ST_NOT_FOUND ? resp_int(x->k, 0) : st;
	KV_TRY(stream_group_delete(&x->s, &g));
	KV_TRY(resp_stream_save(x, CAUSE_XGROUP_DESTROY));
	return resp_int(x->k, 1);
}

static Status
run_createconsumer(RespStream *x, void *unused)
{
	StreamConsumer c;
	StreamGroup g;
	bool found;
	Status st;

	(void) unused;
	KV_TRY(find_group(x, &g, &found));
	if (!found)
		return ST_OK;
	st = stream_consumer_find(&x->s, &g, x->r->arg[CONSUMER], &c);
	if (st != ST_NOT_FOUND)
		return st == ST_OK ? resp_int(x->k, 0) : st;
	KV_TRY(resp_see_consumer(x, &g, x->r->arg[CONSUMER], false, &c));
	return resp_int(x->k, 1);
}

static Status
run_delconsumer(RespStream *x, void *unused)
{
	StreamConsumer c;
	StreamGroup g;
	uint64_t pending;
	bool found;
	Status st;

	(void) unused;
	KV_TRY(find_group(x, &g, &found));
	if (!found)
		return ST_OK;
	st = stream_consumer_find(&x->s, &g, x->r->arg[CONSUMER], &c);
	if (st != ST_OK)
		return st == ST_NOT_FOUND ? resp_int(x->k, 0) : st;
	KV_TRY(stream_pending_count(&x->s, &g, c.number, &pending));
	KV_TRY(stream_consumer_delete(&x->s, &g, &c));
	KV_TRY(resp_stream_save(x, CAUSE_XGROUP_DELCONSUMER));
	return resp_int(x->k, (int64_t) pending);
}

static Status
run_subcommand(RespClient *k, const RespRequest *r, RespStreamRun run)
{
	GroupOptions o;

	KV_TRY(parse_options(r, &o));
	return resp_stream_run(k, r, r->arg[KEY], run, &o);
}

static Status
cmd_create(RespClient *k, const RespRequest *r)
{
	return run_subcommand(k, r, run_create);
}

static Status
cmd_createconsumer(RespClient *k, const RespRequest *r)
{
	return run_subcommand(k, r, run_createconsumer);
}

static Status
cmd_delconsumer(RespClient *k, const RespRequest *r)
{
	return run_subcommand(k, r, run_delconsumer);
}

static Status
cmd_destroy(RespClient *k, const RespRequest *r)
{
	return run_subcommand(k, r, run_destroy);
}

static Status
cmd_setid(RespClient *k, const RespRequest *r)
{
	return run_subcommand(k, r, run_setid);
}

const RespCommand resp_xgroup_commands[] = {
	{ "xgroup", resp_cmd_nothing_to_do, -2, RESP_ALONE | RESP_PARENT, ACCESS_FREE, RESP_NO_KEYS, PROTO_PUT,
	  "stream", "", "Commands about consumer groups." },
	{ "xgroup|create", cmd_create, -5, RESP_UPDATES | RESP_ATOMIC, ACCESS_KEYS, RESP_KEY(KEY), PROTO_PUT,
	  "stream", "key group id [MKSTREAM] [ENTRIESREAD entries-read]",
	  "Creates a group that gets the entries after an id. The id $ is the last one." },
	{ "xgroup|createconsumer", cmd_createconsumer, 5, RESP_UPDATES | RESP_ATOMIC, ACCESS_KEYS, RESP_KEY(KEY),
	  PROTO_PUT, "stream", "key group consumer", "Creates a consumer." },
	{ "xgroup|delconsumer", cmd_delconsumer, 5, RESP_REMOVES | RESP_ATOMIC, ACCESS_KEYS, RESP_KEY(KEY),
	  PROTO_DELETE, "stream", "key group consumer", "Removes a consumer with its pending entries." },
	{ "xgroup|destroy", cmd_destroy, 4, RESP_REMOVES | RESP_ATOMIC, ACCESS_KEYS, RESP_KEY(KEY), PROTO_DELETE,
	  "stream", "key group", "Removes a group with its consumers." },
	{ "xgroup|setid", cmd_setid, -5, RESP_UPDATES | RESP_ATOMIC, ACCESS_KEYS, RESP_KEY(KEY), PROTO_PUT,
	  "stream", "key group id [ENTRIESREAD entries-read]", "Sets the id after which a group goes on." },
	{ 0 },
};

/*
 * resp_renames.c - rename-command (resp_renames.h). The postmaster makes the table, and backends inherit it.
 *
 * A redis.conf may rename or disable commands, and kvd-redis-server has to honour that. The server's own requests and
 * kvctl still need the original names. So the table of commands stays as it is, and a list of exceptions applies to the
 * names that clients send. A command is *offered* if clients can reach it by some name.
 */
#include "resp_renames.h"

#include <stdlib.h>
#include <strings.h>

#include "backend/resp.h"
#include "common/elog.h"
#include "port/launcher_shared.h"

/* A command that rename-command has renamed or disabled. */
typedef struct Renamed {
	const RespCommand *command;
	/* The command's new name, which is empty if the command is disabled. */
	Slice name;
} Renamed;

/* Internal commands that do the work of a command of Redis. Clients lose them when that command loses its name. */
static const struct {
	const char *internal, *original;
} doubles[] = {
	{ "kvd|publish", "publish" },   { "kvd|keep", "script" },        { "kvd|fill", "restore" },
	{ "kvd|shift", "hpexpireat" },  { "kvd|versions", "watch" },     { "kvd|watched", "watch" },
	{ "kvd|clients", "client" },    { "kvd|census", "pubsub" },      { "kvd|listen", "subscribe" },
	{ "kvd|changes", "subscribe" }, { "kvd|changes", "psubscribe" }, { "kvd|programs", "client" },
};

static Renamed *renamed;
static size_t n_renamed;
bool resp_get_is_renamed;

static Renamed *
row_of(const RespCommand *c)
{
	for (size_t i = 0; i < n_renamed; i++)
		if (renamed[i].command == c)
			return &renamed[i];
	return NULL;
}

/*
 * Finds a top-level command by its original name. "config|get" is the name of a row, but no client may send it as a
 * word.
 */
static const RespCommand *
find_by_own_name(Slice name)
{
	return memchr(name.data, '|', name.len) == NULL ? resp_find(name) : NULL;
}

const RespCommand *
resp_find_offered(Slice name)
{
	const RespCommand *own = find_by_own_name(name);

	for (const Renamed *r = renamed; r != NULL && r < renamed + n_renamed; r++) {
		if (name.len > 0 && r->name.len == name.len &&
			strncasecmp((const char *) r->name.data, (const char *) name.data, name.len) == 0)
			return r->command;
		if (r->command == own)
			own = NULL;
	}
	return own;
}

/* A borrowed backend gets requests that its pool backend has checked, among others that the pool backend has made. */
const RespCommand *
resp_find_sent(const RespClient *k, Slice name)
{
	const RespCommand *c;

	if (n_renamed == 0 || k->called)
		return find_by_own_name(name);
	c = resp_find_offered(name);
	return c == NULL && client_is_borrowed(&k->client) ? find_by_own_name(name) : c;
}

static bool
doubles_renamed(const RespCommand *c)
{
	for (size_t i = 0; n_renamed > 0 && c != NULL && i < sizeof doubles / sizeof *doubles; i++)
		if (resp_command_is(c, doubles[i].internal) &&
			row_of(resp_find(slice_str(doubles[i].original))) != NULL)
			return true;
	return false;
}

const RespCommand *
resp_find_offered_in_words(const Slice *word, size_t n)
{
	const RespCommand *c = resp_descend(resp_find_offered(word[0]), word, n);

	return doubles_renamed(c) ? NULL : c;
}

const RespCommand *
resp_find_sent_sub(const RespClient *k, const RespCommand *parent, Slice name)
{
	const RespCommand *c = resp_find_sub(parent, name);

	return doubles_renamed(c) && !k->called && !client_is_borrowed(&k->client) ? NULL : c;
}

bool
resp_is_offered(const RespCommand *c)
{
	const Renamed *r = row_of(resp_find(slice_of(c->name, strcspn(c->name, "|"))));

	return r == NULL || r->name.len > 0;
}

/* Applies one line of rename-command. As in Redis, a later line sees the names that the earlier ones have given. */
static Status
rename_command(const char *from, const char *to)
{
	const RespCommand *c = resp_find_offered(slice_str(from));
	Renamed *r = row_of(c);

	if (c == NULL) {
		elog(LOG_LEVEL_LOG, "rename-command: kvd has no command %s, so there is nothing to rename", from);
		return ST_OK;
	}
	if (r == NULL)
		r = &renamed[n_renamed++];
	*r = (Renamed){ c, slice_str("") };
	if (resp_find_offered(slice_str(to)) != NULL)
		return status_fail(ST_BAD_SETTING, "rename-command %s: another command has the new name already",
						   from);
	r->name = slice_str(to);
	return ST_OK;
}

Status
resp_renames_load(void)
{
	const char *from, *to;
	size_t lines = 0;

	for (size_t at = 0; launcher != NULL && launcher_pairs_next(&launcher->renames, &at, &from, &to);)
		lines++;
	if (lines == 0)
		return ST_OK;
	renamed = calloc(lines, sizeof *renamed);
	if (renamed == NULL)
		return status_fail(ST_OUT_OF_MEMORY, "no memory for rename-command");
	for (size_t at = 0; launcher_pairs_next(&launcher->renames, &at, &from, &to);)
		KV_TRY(rename_command(from, to));
	resp_get_is_renamed = resp_find_offered(slice_str("get")) != resp_find(slice_str("get"));
	return ST_OK;
}

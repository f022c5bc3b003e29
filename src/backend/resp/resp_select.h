/*
 * resp_select.h - refuses a Redis client's commands on keys after its SELECT of a database has failed.
 *
 * Some libraries only log that failure, and continue in the previous database. Their next FLUSHDB would empty another
 * program's database. So a SELECT of another database first marks its connection as having none, and a successful
 * SELECT clears the flag.
 */
#ifndef BACKEND_RESP_SELECT_H
#define BACKEND_RESP_SELECT_H

#include "common/integer.h"
#include "resp_answer.h"
#include "resp_commands.h"

/*
 * Marks the connection as having no database, until the SELECT succeeds. Call this before anything can refuse the
 * SELECT. A SELECT of the present database sets no flag, because its failure does no harm.
 */
static inline void
resp_select_begin(RespClient *k, const RespRequest *r)
{
	int64_t n;

	k->lacks_database |= r->n != 2 || !integer_parse(r->arg[1], &n) || n != k->database;
}

/*
 * Returns true if the command has to be refused because the client's last SELECT failed. Commands on channels, stored
 * scripts and libraries are allowed, because those belong to no database.
 */
static inline bool
resp_select_forbids(const RespClient *k, const RespCommand *c)
{
	if (!k->lacks_database || (c->flags & RESP_PUBSUB) != 0)
		return false;
	return c->keys.first != 0 || c->keys.find != NULL || (resp_touches_keys(c) && c->access == ACCESS_KEYS);
}

KV_CHECK static inline Status
resp_select_refuse(RespClient *k)
{
	return resp_error(k, "ERR the last SELECT was refused, so this connection has no database: "
						 "select one that exists, such as 0");
}

#endif

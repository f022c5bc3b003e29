/*
 * resp_cmd_object.c - OBJECT IDLETIME and REFCOUNT, and CLIENT NO-TOUCH. A backend runs it.
 *
 * Tools ask these to find unused keys. A read must not cost a write, so idle times are approximate, and come from a
 * table in memory (key_use.h). The leader answers, because followers report their reads to it. With NO-TOUCH, a
 * connection can read keys without making them look used.
 */
#include "backend/key_use.h"
#include "resp_answer.h"
#include "resp_commands.h"
#include "syntax/resp_word.h"

/* Carries out OBJECT IDLETIME and REFCOUNT. The latter is always 1, because no two keys share a value. */
static Status
cmd_object_number(RespClient *k, const RespRequest *r)
{
	Entry e;
	Status st = resp_peek(k, r->arg[2], &e);

	if (st != ST_OK)
		return st == ST_NOT_FOUND ? resp_null(k) : resp_refuse(k, st);
	if (resp_command_is(r->command, "object|refcount"))
		return resp_int(k, 1);
	return resp_int(k, key_use_idle_seconds(resp_internal(k, r->arg[2])));
}

static Status
cmd_client_no_touch(RespClient *k, const RespRequest *r)
{
	if (!resp_is_word(r->arg[2], "on") && !resp_is_word(r->arg[2], "off"))
		return resp_error(k, "ERR syntax error");
	k->no_touch = resp_is_word(r->arg[2], "on");
	k->entered = false;
	key_use_ignore(k->no_touch);
	return resp_ok(k);
}

const RespCommand resp_object_commands[] = {
	{ "client|no-touch", cmd_client_no_touch, 3, RESP_ALONE | RESP_OF_CONNECTION, ACCESS_FREE, RESP_NO_KEYS,
	  PROTO_PING, "connection", "ON|OFF",
	  "Sets whether the commands of the connection leave the idle times of keys as they are." },
	{ "object|idletime", cmd_object_number, 3, RESP_READ | RESP_LEADER | RESP_INSPECTS, ACCESS_KEYS,
	  RESP_KEY(2), PROTO_GET, "generic", "key", "Returns for how many seconds nobody has used a key." },
	{ "object|refcount", cmd_object_number, 3, RESP_READ | RESP_INSPECTS, ACCESS_KEYS, RESP_KEY(2), PROTO_GET,
	  "generic", "key", "Returns 1 if a key exists: no two keys share a value." },
	{ 0 },
};

/*
 * absent.c - the interpreter in a build without Lua.
 *
 * Lua is optional. These stubs implement script/script.h, so that its callers compile and link unchanged. They ask
 * script_built(), and any attempt to compile or run a script fails.
 */
#include "script/script.h"

#ifndef WITH_LUA

static Status
absent(void)
{
	return status_fail(ST_INTERNAL, "this program was built without Lua");
}

bool
script_built(void)
{
	return false;
}

size_t
script_bytes(void)
{
	return 0;
}

void
script_change_user(void)
{
}

void
script_select(int which)
{
	(void) which;
}

void
script_close(void)
{
}

bool
script_is_compiled(const ScriptDigest *d, bool library, unsigned *flags)
{
	(void) d, (void) library, (void) flags;
	return false;
}

Status
script_compile(const ScriptHost *host, const ScriptDigest *d, Slice text, unsigned *flags)
{
	(void) host, (void) d, (void) text, (void) flags;
	return absent();
}

Status
script_load(const ScriptHost *host, const ScriptDigest *d, Slice text, ScriptVisit visit, void *arg)
{
	(void) host, (void) d, (void) text, (void) visit, (void) arg;
	return absent();
}

Status
script_run(const ScriptHost *host, const ScriptCall *call, Buf *out)
{
	(void) host, (void) call, (void) out;
	return absent();
}

#endif

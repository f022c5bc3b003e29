/*
 * resp_modules.c - names the module whose commands kvd has, and explains the others (resp_modules.h). Backends run
 * this.
 */
#include "resp_modules.h"

#include <strings.h>

#include "resp_answer.h"
#include "syntax/resp_word.h"

#define JSON_MODULE "ReJSON"
/* kvd answers as this release of the module does, 8.8.0. */
#define JSON_MODULE_VERSION 80800

Status
resp_modules_list(RespClient *k)
{
	KV_TRY(resp_array(k, 1));
	KV_TRY(resp_map(k, 4));
	KV_TRY(resp_text(k, "name"));
	KV_TRY(resp_text(k, JSON_MODULE));
	KV_TRY(resp_named_int(k, "ver", JSON_MODULE_VERSION));
	KV_TRY(resp_text(k, "path"));
	KV_TRY(resp_text(k, ""));
	KV_TRY(resp_text(k, "args"));
	return resp_array(k, 0);
}

Status
resp_modules_info(Buf *out)
{
	return buf_printf(out,
					  "module:name=" JSON_MODULE ",ver=%d,api=1,filters=0,usedby=[],using=[],options=[]\r\n",
					  JSON_MODULE_VERSION);
}

bool
resp_module_has(Slice module, const RespCommand *c)
{
	return resp_is_word(module, "rejson") && strcmp(c->group, "json") == 0;
}

const char *
resp_modules_lack(Slice command)
{
	static const struct {
		const char *prefix, *why;
	} lacks[] = {
		{ "ft.", "kvd has JSON documents, but no search and no indexes (FT.*)" },
		{ "bf.", "kvd has no Bloom filters (BF.*); a set is exact, and needs disk instead of memory" },
		{ "cf.",
		  "kvd has no Bloom or cuckoo filters (CF.*); a set is exact, and needs disk instead of memory" },
		{ "json.numpowby", "kvd does not support NUMPOWBY; use JSON.NUMMULTBY or a script" },
	};

	for (size_t i = 0; i < sizeof lacks / sizeof *lacks; i++) {
		size_t n = strlen(lacks[i].prefix);

		if (command.len >= n && strncasecmp((const char *) command.data, lacks[i].prefix, n) == 0)
			return lacks[i].why;
	}
	return nullptr;
}

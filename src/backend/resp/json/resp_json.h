/*
 * resp_json.h - what the commands on JSON documents share.
 *
 * The function in a command's row passes its body to resp_json_run(). That gives it a JsonCall, and frees everything in
 * it afterwards, so the body may return any Status (resp_collection.h).
 */
#ifndef BACKEND_RESP_JSON_H
#define BACKEND_RESP_JSON_H

#include "resp_answer.h"
#include "resp_collection.h"
#include "resp_commands.h"
#include "types/json_change.h"
#include "types/json_document.h"

typedef struct JsonCall {
	RespClient *k;
	const RespRequest *r;
	/* Asks backend/work.h, so the command can be cancelled, and its memory counts against command_memory. */
	JsonBudget budget;
	JsonPath path;
	/* The document that resp_json_open() has opened last. */
	Collection *document;
	JsonOutcome outcome;
	/* The values among the arguments in normal form, and two buffers for the answer. */
	Buf operand, text, scratch;
} JsonCall;

KV_CHECK Status resp_json_run(RespClient *k, const RespRequest *r, Status (*body)(JsonCall *));
/* Defines cmd_BODY(), the function for a command's row. */
#define RESP_JSON_HANDLER(body)                                                                              \
	static Status cmd_##body(RespClient *k, const RespRequest *r)                                            \
	{                                                                                                        \
		return resp_json_run(k, r, body);                                                                    \
	}

/* Parses r->arg[at] as the call's path. Without that argument, the path is the legacy root. */
KV_CHECK Status resp_json_path(JsonCall *c, int at);
/* Parses an argument as the call's operand. */
KV_CHECK Status resp_json_operand(JsonCall *c, Slice arg);
/* Opens a key, for writing unless the command only reads. The text is empty if the key is absent. */
KV_CHECK Status resp_json_open(JsonCall *c, Slice key);

static inline Slice
resp_json_text(const JsonCall *c)
{
	return json_document_text(c->document);
}

/*
 * Applies a change at the call's path, with the call's operand, and leaves the results in c->outcome. Only the open
 * document changes, so a failure writes nothing until resp_save().
 */
KV_CHECK Status resp_json_change(JsonCall *c, JsonChange change);

/* Answers with an integer or a double. */
KV_CHECK Status resp_json_number(RespClient *k, Slice number);
/* These return BAD_REQUEST with the words of Redis. */
KV_CHECK Status resp_json_no_key(void);
KV_CHECK Status resp_json_no_path(const JsonCall *c);
/* Returns BAD_REQUEST for an option or a command of Redis that kvd leaves out. `instead` says what to do. */
KV_CHECK Status resp_json_unsupported(const char *name, const char *instead);

/* Returns how many bytes of the call's path an error message quotes. */
static inline int
resp_json_shown(const JsonCall *c)
{
	return c->path.text.len < 100 ? (int) c->path.text.len : 100;
}

#endif

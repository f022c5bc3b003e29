/*
 * resp_json.c - connects the pure code for JSON documents to a client's command (resp_json.h). Backends run this.
 */
#include "resp_json.h"

#include "backend/work.h"
#include "common/config.h"
#include "common/integer.h"
#include "syntax/resp_argument.h"

static Status
check_work(const JsonBudget *b, uint64_t steps)
{
	const JsonCall *c = b->arg;

	if (c->text.len > TXN_ANSWERS_MAX || c->scratch.len > TXN_ANSWERS_MAX)
		return status_fail(ST_BATCH_TOO_LARGE, "the answer would take more than %zu MB: ask for fewer values",
						   TXN_ANSWERS_MAX >> 20);
	if (b->memory >= WORK_MEMORY_STEP) {
		KV_TRY(work_check_long(&c->k->client));
		KV_TRY(work_hold(WORK_RESULT, b->memory));
	}
	return work_go_on(&c->k->client, (size_t) min_u64(steps, WORK_STEP));
}

Status
resp_json_run(RespClient *k, const RespRequest *r, Status (*body)(JsonCall *))
{
	JsonCall c = { .k = k,
				   .r = r,
				   .budget = { .steps_max = json_steps_for(0), .check = check_work, .arg = &c } };
	Status st;

	/* This makes resp_call() answer any failure, also one before the first key is opened. */
	k->uses_collections = true;
	st = body(&c);
	work_add((size_t) (c.budget.steps - c.budget.checked_steps));
	json_path_free(&c.path);
	json_outcome_free(&c.outcome, &c.budget);
	buf_free(&c.operand);
	buf_free(&c.text);
	buf_free(&c.scratch);
	return st;
}

static void
allow_steps_for(JsonCall *c, size_t bytes)
{
	c->budget.steps_max += json_steps_for(bytes) - json_steps_for(0);
}

Status
resp_json_path(JsonCall *c, int at)
{
	return json_path_parse(at < c->r->n ? c->r->arg[at] : slice_str("."), &c->budget, &c->path);
}

Status
resp_json_operand(JsonCall *c, Slice arg)
{
	KV_TRY(resp_check_value(arg));
	allow_steps_for(c, arg.len);
	return json_normalize(arg, &c->budget, &c->operand);
}

Status
resp_json_open(JsonCall *c, Slice key)
{
	KV_TRY((c->r->command->flags & RESP_READ) != 0 ? resp_open(c->k, key, TYPE_JSON, &c->document)
												   : resp_open_to_write(c->k, key, TYPE_JSON, &c->document));
	allow_steps_for(c, resp_json_text(c).len);
	return json_spend(&c->budget, resp_json_text(c).len / 8);
}

Status
resp_json_change(JsonCall *c, JsonChange change)
{
	change.operand = slice_buf(&c->operand);
	change.size_max = (size_t) max_u64((uint64_t) config.max_value_size, resp_json_text(c).len);
	KV_TRY(json_change(resp_json_text(c), &c->path, &change, &c->budget, &c->outcome));
	if (c->outcome.changed > 0)
		json_document_swap(c->document, &c->outcome.text);
	return ST_OK;
}

Status
resp_json_number(RespClient *k, Slice number)
{
	int64_t n;

	return integer_parse(number, &n) ? resp_int(k, n) : resp_double(k, json_double(number));
}

Status
resp_json_no_key(void)
{
	return resp_mistake("could not perform this operation on a key that doesn't exist");
}

Status
resp_json_no_path(const JsonCall *c)
{
	return status_fail(ST_BAD_REQUEST, "Path '%.*s' does not exist", resp_json_shown(c),
					   (const char *) c->path.text.data);
}

Status
resp_json_unsupported(const char *name, const char *instead)
{
	return status_fail(ST_BAD_REQUEST, "kvd does not support %s: %s", name, instead);
}

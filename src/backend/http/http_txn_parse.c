/*
 * http_txn_parse.c - {"if":[...],"then":[...],"else":[...]}: from JSON to operations. Pure.
 *
 * This is the body of POST /v1/txn. All of it is parsed and checked before the transaction begins, which may then run
 * several times (http_txn.h). Keys and values may be any bytes, so a member whose name ends in 64 has them as base64.
 */
#include "common/config.h"
#include "common/integer.h"
#include "common/json.h"
#include "common/lock_key.h"
#include "common/proto.h"
#include "http_txn.h"

/*
 * The most conditions and steps in a transaction. The size of the request is no useful bound, because a parsed object
 * takes ten times as much memory as its text.
 */
#define ITEMS_MAX 262144

/*
 * The state of the parser. A parsed string points into the JSON, or into `name` or `text` until the next one is read.
 */
typedef struct Parser {
	Json json;
	Buf name, text;
	HttpTxn *txn;
	/* The number of items so far in all three lists. */
	size_t items;
} Parser;

/* One condition or step while its JSON members are parsed. */
typedef struct Item {
	HttpStep step;
	bool has_key, has_value, has_step;
	/* A writable pointer to step.range. */
	HttpRange *range;
	/* The range's member "prefix", from which its bounds are computed. */
	Slice prefix;
} Item;

static Status
bad_request(const char *what)
{
	return status_fail(ST_BAD_REQUEST, "%s", what);
}

/* Copy bytes into the transaction's memory, with room before them for the prefix of an internal key. */
static Status
keep_bytes(Parser *p, Slice s, Slice *out)
{
	uint8_t *copy = arena_alloc(&p->txn->memory, s.len + OP_KEY_ROOM);

	if (copy == NULL)
		return status_fail(ST_OUT_OF_MEMORY, "no memory for a transaction");
	if (s.len > 0)
		memcpy(copy + OP_KEY_ROOM, s.data, s.len);
	*out = slice_of(copy + OP_KEY_ROOM, s.len);
	return ST_OK;
}

/* ---- members. The argument base64 says that the member's name ended in 64 */

static Status
take_key(Parser *p, Item *i, bool base64)
{
	Slice key = { 0 };

	if (i->has_key)
		return bad_request("an object must name one key and one operation");
	i->has_key = true;
	KV_TRY(base64 ? json_base64(&p->json, &p->text, &key) : json_string(&p->json, &p->text, &key));
	KV_TRY(keep_bytes(p, key, &key));
	KV_TRY(op_check_key(key));
	i->step.op.key = op_key_in_place(key);
	return ST_OK;
}

static Status
take_get(Parser *p, Item *i, bool base64)
{
	i->step.reads = true;
	return take_key(p, i, base64);
}

/*
 * Parses the value of a step or condition. A value that is stored has at most max_value_size bytes. One that is
 * compared may be from before that setting was lowered.
 */
static Status
take_value(Parser *p, Item *i, bool base64)
{
	bool compared = i->step.op.kind == OP_CHECK;
	long long max = compared ? KV_VALUE_MAX : (long long) config.max_value_size;
	Slice value = { 0 };

	KV_TRY(base64 ? json_base64(&p->json, &p->text, &value) : json_text(&p->json, &p->text, &value));
	KV_TRY(keep_bytes(p, value, &value));
	if (i->has_value)
		return bad_request("an object may have only one value");
	if (value.len > (uint64_t) max)
		return status_fail(ST_VALUE_TOO_LARGE, "a value has at most %lld bytes%s, this one %zu", max,
						   compared ? "" : " (max_value_size)", value.len);
	i->has_value = true;
	i->step.op.value = value;
	return ST_OK;
}

/* Parse the member "by", the signed amount of an increment. */
static Status
take_by(Parser *p, Item *i, bool base64)
{
	bool negative;
	uint64_t n;

	(void) base64;
	KV_TRY(json_whole(&p->json, &negative, &n));
	if (n > (uint64_t) INT64_MAX + negative)
		return bad_request("it must be a 64-bit integer");
	put_u64(i->step.number, negative ? 0 - n : n);
	i->has_step = true;
	return ST_OK;
}

static Status
take_ttl(Parser *p, Item *i, bool base64)
{
	bool negative;

	(void) base64;
	if (json_take_word(&p->json, "null"))
		return ST_OK;
	KV_TRY(json_whole(&p->json, &negative, &i->step.op.ttl_ms));
	i->step.op.flags |= OP_TTL;
	return !negative && i->step.op.ttl_ms > 0 && i->step.op.ttl_ms <= PROTO_TTL_MAX
			   ? ST_OK
			   : bad_request("it must be 1 to 2^53");
}

static Status
want_true(Parser *p)
{
	return json_take_word(&p->json, "true") ? ST_OK : bad_request("it must be true, or left out");
}

static Status
take_keep_ttl(Parser *p, Item *i, bool base64)
{
	(void) base64;
	if (json_take_word(&p->json, "null") || json_take_word(&p->json, "false"))
		return ST_OK;
	i->step.op.flags |= OP_KEEP_TTL;
	return json_take_word(&p->json, "true") ? ST_OK : bad_request("it must be true or false");
}

static Status
set_condition(Item *i, OpCondition condition)
{
	if (i->step.op.condition != COND_NONE)
		return bad_request("an object of \"if\" may have only one condition");
	i->step.op.condition = condition;
	return ST_OK;
}

static Status
take_number(Parser *p, Item *i, OpCondition condition)
{
	uint64_t version;
	Slice s;

	KV_TRY(set_condition(i, condition));
	if (json_peek(&p->json) != '"')
		return bad_request("a version must be a string: many programs would round the number");
	KV_TRY(json_string(&p->json, &p->text, &s));
	if (!integer_parse_u64(s, &version))
		return bad_request("a version must be a whole number in quotes");
	put_u64(i->step.number, version);
	return ST_OK;
}

static Status
take_version(Parser *p, Item *i, bool base64)
{
	(void) base64;
	return take_number(p, i, COND_VERSION);
}

static Status
take_created(Parser *p, Item *i, bool base64)
{
	(void) base64;
	return take_number(p, i, COND_CREATED);
}

static Status
take_lease(Parser *p, Item *i, bool base64)
{
	uint64_t id;
	Slice s;

	(void) base64;
	KV_TRY(json_string(&p->json, &p->text, &s));
	KV_TRY(lease_id_parse(s, &id));
	op_set_lease(&i->step.op, id);
	return ST_OK;
}

static Status
take_expected(Parser *p, Item *i, bool base64)
{
	KV_TRY(set_condition(i, COND_VALUE));
	return take_value(p, i, base64);
}

static Status
take_absent(Parser *p, Item *i, bool base64)
{
	(void) base64;
	KV_TRY(set_condition(i, COND_ABSENT));
	return want_true(p);
}

static Status
take_present(Parser *p, Item *i, bool base64)
{
	(void) base64;
	KV_TRY(set_condition(i, COND_PRESENT));
	return want_true(p);
}

static Status
take_bound(Parser *p, bool base64, Slice *out)
{
	Slice key = { 0 };

	if (out->data != NULL)
		return bad_request("it may appear only once");
	KV_TRY(base64 ? json_base64(&p->json, &p->text, &key) : json_string(&p->json, &p->text, &key));
	KV_TRY(keep_bytes(p, key, out));
	return key.len > 0 ? op_check_key(key) : ST_OK;
}

static Status
take_prefix(Parser *p, Item *i, bool base64)
{
	return take_bound(p, base64, &i->prefix);
}

static Status
take_start(Parser *p, Item *i, bool base64)
{
	return take_bound(p, base64, &i->range->start);
}

static Status
take_end(Parser *p, Item *i, bool base64)
{
	return take_bound(p, base64, &i->range->end);
}

static Status
take_limit(Parser *p, Item *i, bool base64)
{
	bool negative;

	(void) base64;
	KV_TRY(json_whole(&p->json, &negative, &i->range->limit));
	return !negative && i->range->limit > 0 ? ST_OK : bad_request("it must be at least 1");
}

static Status
take_flag(Parser *p, bool *flag)
{
	*flag = json_take_word(&p->json, "true");
	return *flag || json_take_word(&p->json, "false") ? ST_OK : bad_request("it must be true or false");
}

static Status
take_reverse(Parser *p, Item *i, bool base64)
{
	(void) base64;
	return take_flag(p, &i->range->reverse);
}

static Status
take_keys(Parser *p, Item *i, bool base64)
{
	(void) base64;
	return take_flag(p, &i->range->keys_only);
}

static Status take_empty(Parser *p, Item *i, bool base64);
static Status take_scan(Parser *p, Item *i, bool base64);
static Status take_count(Parser *p, Item *i, bool base64);

typedef struct TxnMember {
	const char *name;
	/* The member may also be named NAME64, and then has base64. */
	bool bytes;
	Status (*take)(Parser *p, Item *i, bool base64);
	/* The operation that this member selects, or 0 if it selects none. */
	OpKind kind;
} TxnMember;

static const TxnMember condition_members[] = {
	{ "key", true, take_key, 0 },          { "version", false, take_version, 0 },
	{ "created", false, take_created, 0 }, { "value", true, take_expected, 0 },
	{ "absent", false, take_absent, 0 },   { "present", false, take_present, 0 },
	{ "empty", false, take_empty, 0 },     { 0 },
};

static const TxnMember step_members[] = {
	{ "get", true, take_get, 0 },
	{ "put", true, take_key, OP_PUT },
	{ "value", true, take_value, 0 },
	{ "ttl_ms", false, take_ttl, 0 },
	{ "keep_ttl", false, take_keep_ttl, 0 },
	{ "lease", false, take_lease, 0 },
	{ "del", true, take_key, OP_DELETE },
	{ "incr", true, take_key, OP_INCR },
	{ "by", false, take_by, 0 },
	{ "scan", false, take_scan, 0 },
	{ "count", false, take_count, 0 },
	{ 0 },
};

/* "count" has the members from MEMBERS_OF_COUNT on, "empty" those from MEMBERS_OF_EMPTY on. */
enum { MEMBERS_OF_SCAN, MEMBERS_OF_COUNT = 2, MEMBERS_OF_EMPTY };
static const TxnMember range_members[] = {
	{ "reverse", false, take_reverse, 0 },
	{ "keys", false, take_keys, 0 },
	{ "limit", false, take_limit, 0 },
	{ "prefix", true, take_prefix, 0 },
	{ "start", true, take_start, 0 },
	{ "end", true, take_end, 0 },
	{ 0 },
};

static Status
take_member(Parser *p, const TxnMember *members, Slice name, Item *i)
{
	for (; members->name != NULL; members++) {
		size_t len = strlen(members->name);
		bool base64 = members->bytes && name.len == len + 2 && memcmp(name.data + len, "64", 2) == 0;

		if ((name.len == len || base64) && memcmp(name.data, members->name, len) == 0) {
			if (members->kind != 0)
				i->step.op.kind = members->kind;
			return http_in_member(name, members->take(p, i, base64));
		}
	}
	return status_fail(ST_BAD_REQUEST, "\"%.*s\" is not allowed here", (int) (name.len < 64 ? name.len : 64),
					   (const char *) name.data);
}

/* ---- objects and lists ------------------------------------------------------- */

static Status
range_of_prefix(Parser *p, Item *i)
{
	Buf end = { 0 };
	bool unbounded;
	Status st;

	if (i->range->start.data != NULL || i->range->end.data != NULL)
		return bad_request("use prefix, or start and end, not both");
	i->range->start = i->prefix;
	st = slice_prefix_end(i->prefix, &end, &unbounded);
	if (st == ST_OK && !unbounded)
		st = keep_bytes(p, slice_buf(&end), &i->range->end);
	buf_free(&end);
	return st;
}

/* Parse the JSON object of a range. It uses its own buffer, so the outer member's name stays valid for messages. */
static Status
take_range(Parser *p, Item *i, const TxnMember *members)
{
	bool begun = false, found;
	Buf memory = { 0 };
	Slice name;
	Status st;

	if (i->range != NULL)
		return bad_request("an object may have only one range");
	i->range = arena_alloc(&p->txn->memory, sizeof *i->range);
	if (i->range == NULL)
		return status_fail(ST_OUT_OF_MEMORY, "no memory for a transaction");
	*i->range = (HttpRange){ .counts = members != range_members };
	i->step.range = i->range;
	i->step.reads = true;
	while ((st = json_member(&p->json, &begun, &memory, &name, &found)) == ST_OK && found &&
		   (st = take_member(p, members, name, i)) == ST_OK)
		;
	buf_free(&memory);
	return st == ST_OK && i->prefix.data != NULL ? range_of_prefix(p, i) : st;
}

static Status
take_empty(Parser *p, Item *i, bool base64)
{
	(void) base64;
	return take_range(p, i, range_members + MEMBERS_OF_EMPTY);
}

static Status
take_scan(Parser *p, Item *i, bool base64)
{
	(void) base64;
	return take_range(p, i, range_members + MEMBERS_OF_SCAN);
}

static Status
take_count(Parser *p, Item *i, bool base64)
{
	(void) base64;
	return take_range(p, i, range_members + MEMBERS_OF_COUNT);
}

static Status
check_condition(const Item *i)
{
	return i->has_key && i->step.op.condition != COND_NONE
			   ? ST_OK
			   : bad_request("an object of \"if\" needs a key and one of version, created, value, absent and "
							 "present, or "
							 "empty");
}

static Status
check_step(const Item *i)
{
	const Op *op = &i->step.op;
	bool put = i->has_key && op->kind == OP_PUT, incr = i->has_key && op->kind == OP_INCR;

	if (!i->has_key)
		return bad_request("an object needs one of get, put, del and incr, with the key, or scan or count");
	if (put != i->has_value)
		return bad_request("a value belongs to put, and put needs one");
	if (op->lease != 0 && (!put || (op->flags & (OP_TTL | OP_KEEP_TTL)) != 0))
		return bad_request("lease belongs to a put without ttl_ms and keep_ttl");
	if ((op->flags != 0 && !put && !(incr && op->flags == OP_TTL)) || op->flags == (OP_TTL | OP_KEEP_TTL))
		return bad_request("ttl_ms belongs to put or incr, keep_ttl to a put without ttl_ms");
	return i->has_step && !incr ? bad_request("\"by\" belongs to incr") : ST_OK;
}

/*
 * Parse one object, and append its step to a list. The list may still move, so http_txn_parse() sets the pointers to
 * HttpStep.number at the end.
 */
static Status
parse_item(Parser *p, HttpSteps list)
{
	Item i = { .step.op.kind = list == STEPS_IF ? OP_CHECK : OP_DELETE };
	bool begun = false, found;
	size_t members = 0;
	Slice name;

	/* An increment without "by" adds 1. */
	put_u64(i.step.number, 1);
	for (;;) {
		KV_TRY(json_member(&p->json, &begun, &p->name, &name, &found));
		if (!found)
			break;
		KV_TRY(take_member(p, list == STEPS_IF ? condition_members : step_members, name, &i));
		members++;
	}
	if (i.range == NULL)
		KV_TRY(list == STEPS_IF ? check_condition(&i) : check_step(&i));
	else if (members > 1)
		return bad_request("an object with a range has no other member");
	if (list == STEPS_IF && i.has_value) {
		i.step.op.expected = i.step.op.value;
		i.step.op.value = slice_of(NULL, 0);
	}
	return buf_append(&p->txn->list[list].buf, &i.step, sizeof i.step);
}

static Status
parse_list(Parser *p, HttpSteps list)
{
	bool begun = false, found;

	if (ARRAY_COUNT(p->txn->list[list]) > 0)
		return bad_request("if, then and else may each appear once");
	for (;;) {
		KV_TRY(json_more(&p->json, '[', &begun, &found));
		if (!found)
			return ST_OK;
		if (++p->items > ITEMS_MAX)
			return status_fail(ST_BATCH_TOO_LARGE, "a transaction has at most %d conditions and steps",
							   ITEMS_MAX);
		KV_TRY(parse_item(p, list));
	}
}

static Status
parse_all(Parser *p)
{
	static const char *const lists[] = { [STEPS_IF] = "if", [STEPS_THEN] = "then", [STEPS_ELSE] = "else" };
	bool begun = false, found;
	Slice name;

	for (;;) {
		int list = 0;

		KV_TRY(json_member(&p->json, &begun, &p->name, &name, &found));
		if (!found)
			return json_end(&p->json);
		while (list < STEPS_LISTS && !slice_eq(name, slice_str(lists[list])))
			list++;
		if (list == STEPS_LISTS)
			return http_in_member(name,
								  bad_request("it is unknown here; a transaction has if, then and else"));
		KV_TRY(parse_list(p, (HttpSteps) list));
	}
}

Status
http_txn_parse(Slice json, HttpTxn *out)
{
	Parser p = { .json = json_of(json), .txn = out };
	Status st;

	*out = (HttpTxn){ 0 };
	st = parse_all(&p);
	buf_free(&p.name);
	buf_free(&p.text);
	for (int list = 0; list < STEPS_LISTS; list++) {
		HttpStep *step = out->list[list].items;

		for (size_t n = ARRAY_COUNT(out->list[list]); n > 0; n--, step++) {
			if (step->op.condition == COND_VERSION || step->op.condition == COND_CREATED)
				step->op.expected = slice_of(step->number, sizeof step->number);
			if (step->op.kind == OP_INCR)
				step->op.value = slice_of(step->number, sizeof step->number);
		}
	}
	return st == ST_USAGE ? status_fail(ST_BAD_REQUEST, "%s", status_detail()) : st;
}

void
http_txn_free(HttpTxn *t)
{
	for (int list = 0; list < STEPS_LISTS; list++)
		buf_free(&t->list[list].buf);
	arena_free(&t->memory);
}

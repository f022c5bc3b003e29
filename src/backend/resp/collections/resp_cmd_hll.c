/*
 * resp_cmd_hll.c - PFADD, PFCOUNT and PFMERGE: the commands on HyperLogLogs, which estimate counts of distinct
 * elements.
 *
 * As in Redis, a HyperLogLog is an ordinary string that any client can overwrite, so its form is checked when it is
 * read. resp_hll.h has the format and the arithmetic. A long string is stored in *chunks*, so a PFADD of few elements
 * patches only the bytes that change, where it can.
 *
 * Redis' PFCOUNT caches its estimate in the string. Here that would be a replicated write. So PFCOUNT only reads, and
 * needs neither a sync nor the permission to write.
 */
#include "backend/string_range.h"
#include "common/config.h"
#include "resp_answer.h"
#include "resp_collection.h"
#include "resp_commands.h"
#include "resp_hll.h"

#define NOT_ONE "WRONGTYPE Key is not a valid HyperLogLog string value."
/* A PFADD of at most this many elements patches the string in place. More would touch most of its chunks. */
#define PATCHED_MAX 12
#define DAMAGED "INVALIDOBJ Corrupted HLL object detected"

/* Read a key's HyperLogLog. An absent key gives an empty value. If the string is none, *error is set to the answer. */
static Status
read_hll(RespClient *k, Slice key, Entry *e, const char **error)
{
	Status st = resp_get(k, key, e);

	if (st == ST_OK && !hll_is_one(e->value))
		*error = NOT_ONE;
	return st == ST_NOT_FOUND ? ST_OK : st;
}

/* The union of all keys of a request. */
typedef struct Union {
	HllRegisters registers;
	bool has_dense;
	const char *error;
} Union;

static Status
read_union(RespClient *k, const RespRequest *r, Union *u)
{
	for (int i = 1; i < r->n && u->error == NULL; i++) {
		Entry e;

		KV_TRY(read_hll(k, r->arg[i], &e, &u->error));
		if (u->error != NULL || e.value.len == 0)
			continue;
		u->has_dense |= hll_is_dense(e.value);
		if (!hll_merge_into(&u->registers, e.value))
			u->error = DAMAGED;
	}
	return ST_OK;
}

static Status
count_one(RespClient *k, Slice key)
{
	const char *error = NULL;
	uint64_t estimate = 0;
	Entry e;
	Status st = read_hll(k, key, &e, &error);

	if (st != ST_OK)
		return resp_refuse(k, st);
	if (error == NULL && e.value.len > 0 && !hll_count(e.value, &estimate))
		error = DAMAGED;
	return error != NULL ? resp_error(k, "%s", error) : resp_int(k, (int64_t) estimate);
}

static Status
cmd_pfcount(RespClient *k, const RespRequest *r)
{
	Union u = { 0 };
	Status st;

	if (r->n == 2)
		return count_one(k, r->arg[1]);
	st = read_union(k, r, &u);
	if (st != ST_OK)
		return resp_refuse(k, st);
	return u.error != NULL ? resp_error(k, "%s", u.error) : resp_int(k, (int64_t) hll_estimate(&u.registers));
}

/* Changes h, which is a copy of `old`, saves it and answers. */
typedef Status (*Change)(RespClient *k, const RespRequest *r, const Entry *old, Hll *h, const Union *u);

static Status
change_first_key(RespClient *k, const RespRequest *r, Change change, const Union *u)
{
	const char *error = NULL;
	Entry old;
	Hll h;
	Status st = read_hll(k, r->arg[1], &old, &error);

	/* The permission to write is needed even if nothing changes. */
	if (st == ST_OK)
		st = permissions_key(resp_internal(k, r->arg[1]), PERM_READ_WRITE);
	if (st != ST_OK)
		return resp_refuse(k, st);
	if (error != NULL)
		return resp_error(k, "%s", error);
	st = hll_begin(&h, old.value, (size_t) resp_encoding_limits().hll_sparse_max_bytes);
	if (st == ST_OK)
		st = change(k, r, &old, &h, u);
	buf_free(&h.bytes);
	return st;
}

static Status
save_hll(RespClient *k, Slice key, const Entry *old, const Hll *h)
{
	KV_TRY(resp_check_value(slice_buf(&h->bytes)));
	return txn_replace(txn_with_cause(k->txn, CAUSE_PFADD), resp_internal(k, key), old, slice_buf(&h->bytes));
}

static Status
add_elements(RespClient *k, const RespRequest *r, const Entry *old, Hll *h, const Union *u)
{
	(void) u;
	for (int i = 2; i < r->n; i++)
		if (!hll_add(h, r->arg[i]))
			return resp_error(k, DAMAGED);
	if (!h->changed && old->value.len > 0)
		return resp_int(k, 0);
	KV_TRY(save_hll(k, r->arg[1], old, h));
	return resp_int(k, 1);
}

/* The registers that a PFADD raises, in the order of its elements. */
typedef struct Raised {
	StringPatch patch[PATCHED_MAX];
	uint8_t bytes[PATCHED_MAX][2];
	size_t n;
} Raised;

/*
 * Add a patch that raises the element's register, unless it is high enough. Neighbouring registers share a byte, so
 * each patch includes what the earlier ones have changed.
 */
static Status
raise_for(OpenString *s, Slice element, Raised *raised)
{
	HllRegister reg = hll_register_of(element);
	uint8_t *bytes = memset(raised->bytes[raised->n], 0, 2);
	Slice stored;

	KV_TRY(op_string_read(s, reg.at, 2, &stored));
	memcpy(bytes, stored.data, stored.len);
	for (const StringPatch *p = raised->patch; p < raised->patch + raised->n; p++)
		for (size_t at = p->at; at < p->at + p->bytes.len; at++)
			if (at == reg.at || at == reg.at + 1)
				bytes[at - reg.at] = p->bytes.data[at - p->at];
	if (hll_raise_at(&reg, bytes))
		raised->patch[raised->n++] = (StringPatch){ reg.at, slice_of(bytes, stored.len) };
	return ST_OK;
}

static Status
add_in_place(RespClient *k, const RespRequest *r, OpenString *s)
{
	Raised raised = { .n = 0 };

	/* The permission to write is needed even if nothing changes. */
	KV_TRY(permissions_key(resp_internal(k, r->arg[1]), PERM_READ_WRITE));
	for (int i = 2; i < r->n; i++)
		KV_TRY(raise_for(s, r->arg[i], &raised));
	if (raised.n > 0)
		KV_TRY(op_string_patch(s, CAUSE_PFADD, s->length, raised.patch, raised.n));
	return resp_int(k, raised.n > 0);
}

static Status
cmd_pfadd(RespClient *k, const RespRequest *r)
{
	Slice header = { 0 };
	OpenString s;
	Status st;

	if (r->n - 2 > PATCHED_MAX)
		return change_first_key(k, r, add_elements, NULL);
	st = resp_open_string(k, r->arg[1], &s);
	if (st == ST_OK)
		st = op_string_read(&s, 0, HLL_HEADER_SIZE, &header);
	if (st != ST_OK && st != ST_NOT_FOUND)
		return resp_refuse(k, st);
	if (hll_is_patchable(header, s.length) && s.length <= (size_t) config.max_value_size)
		return add_in_place(k, r, &s);
	return change_first_key(k, r, add_elements, NULL);
}

static Status
add_union(RespClient *k, const RespRequest *r, const Entry *old, Hll *h, const Union *u)
{
	if ((u->has_dense && !hll_make_dense(h)) || !hll_add_registers(h, &u->registers))
		return resp_error(k, DAMAGED);
	KV_TRY(save_hll(k, r->arg[1], old, h));
	return resp_ok(k);
}

static Status
cmd_pfmerge(RespClient *k, const RespRequest *r)
{
	Union u = { 0 };
	Status st = read_union(k, r, &u);

	if (st != ST_OK)
		return resp_refuse(k, st);
	return u.error != NULL ? resp_error(k, "%s", u.error) : change_first_key(k, r, add_union, &u);
}

const RespCommand resp_hll_commands[] = {
	{ "pfadd", cmd_pfadd, -2, RESP_ATOMIC | RESP_FAST, ACCESS_KEYS, RESP_KEY(1), PROTO_PUT, "hyperloglog",
	  "key [element ...]", "Adds elements to a HyperLogLog." },
	{ "pfcount", cmd_pfcount, -2, RESP_READ, ACCESS_KEYS, RESP_KEYS(1, -1, 1), PROTO_GET, "hyperloglog",
	  "key [key ...]", "Estimates how many different elements were added to HyperLogLogs." },
	{ "pfmerge", cmd_pfmerge, -2, RESP_ATOMIC, ACCESS_KEYS, RESP_KEYS(1, -1, 1), PROTO_PUT, "hyperloglog",
	  "destkey [key ...]", "Adds HyperLogLogs to the first one." },
	{ 0 },
};

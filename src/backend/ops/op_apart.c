/*
 * op_apart.c - the error CROSS_SHARD: the keys of an atomic operation are in different shards or hash slots.
 *
 * Such an operation is refused, and a user or an operator has to bring its keys together. So the message names two of
 * the keys and the remedy. The refusal is also recorded, so that an operator can list it later. Runs in a backend.
 */
#include <ctype.h>

#include "backend/ops.h"
#include "backend/joining.h"
#include "backend/permissions.h"
#include "common/escape.h"
#include "replication/mapper.h"
#include "storage/apart.h"
#include "storage/spread.h"
#include "txn_view.h"

/* An error message shows at most this many bytes of a key. */
#define SHOWN_MAX 40

typedef struct ShownKey {
	char text[SHOWN_MAX + sizeof "''"];
} ShownKey;

/*
 * Returns a beginning of the key, quoted as one word of a shell. "kvctl shard pin" takes prefixes, so the advice also
 * works with a shortened key.
 */
static ShownKey
quoted_key(Slice key)
{
	ShownKey s = { "'" };
	size_t n = 0;

	while (n < key.len && n < SHOWN_MAX && !iscntrl(key.data[n]) && key.data[n] != '\'' &&
		   key.data[n] != '\\')
		n++;
	while (n > 0 && !utf8_valid(slice_of(key.data, n)))
		n--;
	memcpy(s.text + 1, key.data, n);
	s.text[1 + n] = '\'';
	return s;
}

Status
op_record_apart(Status st, Cut one, Cut other)
{
	if (permissions_grant_any(cut_key(&one)) && permissions_grant_any(cut_key(&other)))
		apart_expect(st, (Cut[]){ one, other }, my_client->txn != NULL && my_client->txn->broken == st);
	return st;
}

Status
op_refuse_apart(Slice one, Slice other, int database)
{
	const Cut sort_key[] = { cut_in(database, one), cut_in(database, other) };
	ShownKey a = quoted_key(one), b = quoted_key(other);
	Buf cure = { 0 };
	Status st = shard_is_hashed() ? ST_OK : rules_put_cure(spread_rules(), sort_key, &cure);

	if (st == ST_OK && !shard_is_hashed() && database == 0)
		st = buf_printf(&cure, " (or, for only these keys, kvctl shard pin %s %s and a rebalance)", a.text,
						b.text);
	if (st == ST_OK && shard_is_hashed())
		st = status_fail(
			ST_CROSS_SHARD,
			"the keys %s and %s are in different slots, so nothing was done: give them the same {tag}",
			a.text, b.text);
	else if (st == ST_OK)
		st = status_fail(ST_CROSS_SHARD,
						 "the keys %s and %s are in different shards, so nothing was done: run %.*s", a.text,
						 b.text, (int) cure.len, (const char *) cure.data);
	buf_free(&cure);
	return op_record_apart(st, sort_key[0], sort_key[1]);
}

Status
op_show_apart(Client *c, Buf *rules, Buf *refusals)
{
	op_end_read(c);
	KV_TRY(map_show_rules(rules));
	return map_show_refusals((c->permissions.cluster & PERM_ADMIN) != 0, refusals);
}

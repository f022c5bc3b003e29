/*
 * lock_key.c - the keys of locks, and ids of leases as text. Pure.
 *
 * A distributed lock is a queue of ordinary keys, "lock:{NAME}/LEASE-NUMBER", one for each client that holds or awaits
 * it. A key vanishes with its *lease*, which its client has to renew. The server and the clients both build and parse
 * these keys, so the format is in one place (common/lock_key.h).
 */
#include "common/lock_key.h"

#include <stdio.h>

#include "common/escape.h"

#define START_LEN (sizeof LOCK_KEY_START - 1)

Status
lock_key_make(LockKey *out, Slice name, uint64_t lease, uint32_t number)
{
	size_t at = START_LEN + name.len;

	if (name.len == 0 || name.len > LOCK_NAME_MAX || memchr(name.data, '}', name.len) != NULL)
		return status_fail(ST_BAD_REQUEST, "the name of a lock must have 1 to %d bytes, and no }",
						   LOCK_NAME_MAX);
	memcpy(out->text, LOCK_KEY_START, START_LEN);
	memcpy(out->text + START_LEN, name.data, name.len);
	out->prefix_len = at + 2;
	out->len = at + (size_t) snprintf(out->text + at, sizeof out->text - at, "}/" LEASE_ID_FORMAT "-%" PRIu32,
									  lease, number);
	return ST_OK;
}

bool
lock_key_name(Slice key, Slice *name)
{
	const uint8_t *close;

	if (!slice_has_prefix(key, slice_str(LOCK_KEY_START)))
		return false;
	close = memchr(key.data, '}', key.len - 1);
	if (close == NULL || close[1] != '/')
		return false;
	*name = slice_of(key.data + START_LEN, (size_t) (close - key.data) - START_LEN);
	return name->len > 0 && name->len <= LOCK_NAME_MAX;
}

size_t
lock_key_cut_inside(Slice bound)
{
	Slice name;
	size_t prefix = lock_key_name(bound, &name) ? START_LEN + name.len + 2 : 0;

	return bound.len > prefix ? prefix : 0;
}

Status
lease_id_parse(Slice text, uint64_t *id)
{
	bool valid = text.len < LEASE_ID_TEXT;

	*id = 0;
	for (size_t i = 0; valid && i < text.len; i++) {
		int digit = hex_digit((char) text.data[i]);

		valid = digit >= 0;
		*id = *id << 4 | (uint64_t) (digit & 15);
	}
	if (valid && *id != 0)
		return ST_OK;
	return status_fail(ST_BAD_REQUEST, "the id of a lease must be 1 to 16 hexadecimal digits, and not 0");
}

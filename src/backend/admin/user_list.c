/*
 * user_list.c - lists the stored users or login tokens for the command USER (doc/dev/protocol.md).
 *
 * The list may be too large for one answer. So a client can ask for it in pages of about a megabyte. The last line of a
 * page, "page=HEX", names the key at which the next one begins, so the server keeps no state between pages. A client
 * that asks for no page gets the whole list, or an error if it does not fit. Runs in a backend.
 */
#include "common/escape.h"
#include "user_change.h"
#include "backend/shards.h"
#include "user_store.h"

/* A page ends with the entry that reaches this size. */
#define PAGE_BYTES 1048576
/* The bytes of a key before the user's name or the token's hash. */
#define TAG_BYTES 2

typedef struct Listing {
	EachStored describe;
	Buf *out;
	/* The offset in `out` at which the list begins. */
	size_t at;
	bool paged;
	uint8_t start[USER_KEY_MAX - TAG_BYTES];
	size_t start_len;
} Listing;

static Status
take_start(Slice hex, Listing *l)
{
	bool ok = hex.len % 2 == 0 && hex.len / 2 <= sizeof l->start;

	for (size_t i = 0; ok && i < hex.len; i += 2) {
		int high = hex_digit((char) hex.data[i]), low = hex_digit((char) hex.data[i + 1]);

		ok = high >= 0 && low >= 0;
		l->start[i / 2] = (uint8_t) (ok ? high << 4 | low : 0);
	}
	if (!ok)
		return status_fail(ST_BAD_REQUEST,
						   "page= must be empty, or the value from the last line of the previous page");
	l->start_len = hex.len / 2;
	l->paged = true;
	return ST_OK;
}

static Status
name_next_page(Slice key, Buf *out)
{
	KV_TRY(buf_printf(out, "page="));
	for (size_t i = TAG_BYTES; i < key.len; i++)
		KV_TRY(buf_printf(out, "%02x", key.data[i]));
	return buf_printf(out, "\n");
}

/* An EachStored that appends one entry to the list. When the page is full, it ends the walk with NOT_FOUND. */
static Status
add_entry(void *arg, Slice key, Slice value, uint64_t version)
{
	Listing *l = arg;

	if (l->paged && l->out->len - l->at >= PAGE_BYTES) {
		KV_TRY(name_next_page(key, l->out));
		return ST_NOT_FOUND;
	}
	KV_TRY(l->describe(l->out, key, value, version));
	if (l->out->len - l->at <= KV_FRAME_MAX)
		return ST_OK;
	return status_fail(ST_BATCH_TOO_LARGE,
					   "the list has more than the %d bytes of one answer: use a newer kvctl or libkv, which "
					   "asks for it in pages",
					   KV_FRAME_MAX);
}

Status
stored_list(uint8_t tag, Slice changes, EachStored describe, Buf *out)
{
	Listing l = { .describe = describe, .out = out, .at = out->len };
	Reader r = reader_of(changes.data, changes.len);
	Slice word, value;
	Status st;

	while (user_next_change(&r, &word, &value, &st))
		if (slice_eq(word, slice_str("page")))
			KV_TRY(take_start(value, &l));
	KV_TRY(st);
	return stored_each_from(tag, slice_of(l.start, l.start_len), add_entry, &l);
}

typedef struct Visiting {
	UserVisit visit;
	void *arg;
} Visiting;

/* An EachStored that decodes one user, and passes it to the UserVisit in `arg`. */
static Status
visit_user(void *arg, Slice key, Slice value, uint64_t version)
{
	static User u;
	const Visiting *v = arg;
	char name[SCRAM_USER_MAX + 1] = "";

	(void) version;
	memcpy(name, key.data + TAG_BYTES,
		   key.len - TAG_BYTES < SCRAM_USER_MAX ? key.len - TAG_BYTES : SCRAM_USER_MAX);
	KV_TRY(user_decode(value, &u));
	return v->visit(v->arg, name, &u);
}

Status
op_users_each(Slice from, UserVisit visit, void *arg)
{
	if (from.len > SCRAM_USER_MAX)
		return status_fail(ST_BAD_REQUEST, "the name of a user has at most %d bytes", SCRAM_USER_MAX);
	KV_TRY(shards_check_directory());
	return stored_each_from(USER_TAG, from, visit_user, &(Visiting){ visit, arg });
}

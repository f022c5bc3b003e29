/*
 * user_note.c - a note for a user's name: a text that a program which manages users keeps beside them.
 *
 * kvd-redis-server notes there what it has applied of a user's line. The note is data, so a backup has the users and
 * their notes as of one moment. It outlives its user, because the program must know that an operator has deleted that.
 */
#include "storage/level.h"
#include "user_change.h"
#include "user_store.h"

#define NOTE_FORMAT 1

static Status
read_note(Slice name, Stored *note)
{
	uint8_t key[USER_KEY_MAX];
	Slice whole = user_key(name, key);

	key[1] = USER_TAG_NOTE;
	KV_TRY(stored_read(whole, note));
	if (note->version != 0 && (note->value.len == 0 || note->value.data[0] != NOTE_FORMAT))
		return status_fail(ST_BAD_REQUEST, "a newer kvd has written the note of the user %.*s",
						   (int) name.len, (const char *) name.data);
	return ST_OK;
}

/* A change has at most 64 kB, so a note may come in several. */
static Status
join_pieces(Slice changes, Buf *value)
{
	Reader r = reader_of(changes.data, changes.len);
	Slice word, piece;
	Status st;

	KV_TRY(buf_append(value, &(uint8_t){ NOTE_FORMAT }, 1));
	while (user_next_change(&r, &word, &piece, &st)) {
		if (!slice_eq(word, slice_str("note")))
			return status_fail(ST_BAD_REQUEST, "a note takes only changes of the form note=TEXT");
		KV_TRY(buf_append_slice(value, piece));
	}
	return st;
}

static Status
write_note(Client *c, const UserRequest *q, const Stored *note, Slice value)
{
	bool removes = value.len == 1;
	Change ch;

	if (removes ? note->version == 0 : note->version != 0 && slice_eq(value, slice_buf(&note->value)))
		return ST_OK;
	if (kvstore_level() < LEVEL_USER_NOTES)
		kvstore_await_level(LEVEL_USER_NOTES);
	if (kvstore_level() < LEVEL_USER_NOTES)
		return status_fail(ST_BAD_REQUEST, "notes of users need feature level %d: run kvctl cluster upgrade",
						   LEVEL_USER_NOTES);
	KV_TRY(change_begin(&ch, c, q->timeout_ms));
	KV_TRY(change_add(&ch, removes ? OP_DELETE : OP_PUT, slice_buf(&note->key), removes ? (Slice){} : value,
					  note->version));
	/* A full disk takes a change of the user, so it must take the note of that change, too. */
	c->run.next.deletes_only = true;
	return change_end(&ch);
}

static Status
add_name(void *out, Slice key, Slice, uint64_t)
{
	return buf_printf(out, "%.*s\n", (int) key.len - 2, (const char *) key.data + 2);
}

Status
note_do(Client *c, const UserRequest *q, Buf *out)
{
	Stored note = {};
	Buf value = {};
	Status st;

	if (q->name.len == 0)
		return stored_each(USER_TAG_NOTE, add_name, out);
	st = read_note(q->name, &note);
	if (st == ST_OK && q->changes.len == 0 && note.version != 0)
		st = buf_append(out, note.value.data + 1, note.value.len - 1);
	else if (st == ST_OK && q->changes.len > 0 && (st = join_pieces(q->changes, &value)) == ST_OK)
		st = write_note(c, q, &note, slice_buf(&value));
	stored_free(&note);
	buf_free(&value);
	return st;
}

/*
 * records.c - where the launcher keeps the *record* of what it has last applied of a user's line (accounts.h).
 *
 * A record is the server's note for the user's name, so that a backup has the users and their records as of one moment.
 * While the feature level is held at that of 0.7, the log takes no notes. A marker file then has the record, until the
 * first start after the level has risen.
 */
#include "accounts.h"

/* A record is sent in pieces, because a change has at most 64 kB. */
#define RECORD_PIECE 60000

static const char *
file_of(const char *name)
{
	return text_of("permissions.%s", name);
}

static Status
read_note(kv_client *c, const char *name, const char **text)
{
	KV_TRY(user_request(c, KV_USER_NOTE, name, nullptr, 0, text));
	*text += strlen("\n");
	return ST_OK;
}

Status
record_read(const char *store, kv_client *c, const char *name, const char **text)
{
	return marker_exists(store, file_of(name)) ? marker_read(store, file_of(name), text)
											   : read_note(c, name, text);
}

Status
record_write(const char *store, kv_client *c, const char *name, const char *text)
{
	size_t n = strlen(text) / RECORD_PIECE + 1;
	Slice *pieces = room_of(n * sizeof *pieces);
	const char *noted;
	Status st;

	KV_TRY(read_note(c, name, &noted));
	for (size_t i = 0; i < n; i++)
		pieces[i] = slice_str(text_of("note=%.*s", RECORD_PIECE, text + i * RECORD_PIECE));
	st = strcmp(noted, text) == 0 ? ST_OK : user_request(c, KV_USER_NOTE, name, pieces, n, nullptr);
	if (st != ST_BAD_REQUEST)
		return st == ST_OK ? marker_remove(store, file_of(name)) : st;
	if (marker_write(store, file_of(name), text) == ST_OK)
		return ST_OK;
	/* A full disk must not prevent the start. */
	log_line("the next start undoes what kvctl changes in the user %s: %s", name, status_detail());
	return marker_remove(store, file_of(name));
}

Status
records_list(kv_client *c, const char **names)
{
	return read_note(c, nullptr, names);
}

/*
 * user_list.c - etcd's methods UserList and RoleList, which return the names of kvd's users and groups.
 *
 * kvd refuses etcd's other methods for managing users. These two exist because some programs call them only to see that
 * the server is there.
 *
 * A role is what kvd calls a group: a user with neither a password nor a certificate. This file reuses kvd's own
 * command USER, and parses its text. That has lines of NAME, WORD and VALUE, and the first line of each user has the
 * word "passwords".
 */
#include "backend/admin.h"
#include "common/slice_take.h"
#include "etcd_internal.h"

static void
put_names(PbWriter *w, Slice text, bool only_groups)
{
	/* The name that is listed next, unless a later line rules it out. */
	Slice pending = { NULL, 0 };

	while (text.len > 0) {
		Slice line = slice_take_until(&text, '\n');
		Slice name = slice_take_until(&line, '\t');
		Slice word = slice_take_until(&line, '\t');

		if (slice_eq(word, slice_str("passwords"))) {
			pb_put_bytes(w, NAMES_NAMES, pending);
			pending = !only_groups || slice_eq(line, slice_str("0")) ? name : slice_of(NULL, 0);
		} else if (only_groups && slice_eq(word, slice_str("certificate"))) {
			pending = slice_of(NULL, 0);
		}
	}
	pb_put_bytes(w, NAMES_NAMES, pending);
}

Status
step_list_users(Call *call)
{
	const UserRequest q = { .action = PROTO_USER_LIST, .timeout_ms = CALL_PATIENCE_MS };
	Buf text = { 0 };
	PbWriter w;
	Status st;

	KV_TRY(permissions_command(ACCESS_ADMIN, "the list of users"));
	KV_TRY(call_read(call, CALL_READ_LEADER));
	op_end_read(call->client);
	KV_TRY(reply_begin(call, history_now().revision, &w));
	st = op_user(call->client, &q, &text);
	if (st == ST_OK)
		put_names(&w, slice_buf(&text), call->method->reply_type == &pb_roles_response);
	buf_free(&text);
	KV_TRY(st);
	return reply_end(call, &w);
}

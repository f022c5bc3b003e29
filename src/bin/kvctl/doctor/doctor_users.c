/*
 * doctor_users.c - users whose passwords came from Redis, and are weaker than kvd's own.
 *
 * Only an administrator may list the users, so the doctor says nothing about them to another user.
 */
#include "common/slice_take.h"
#include "doctor.h"

/* Appends the names of the users with the property, each after a space. `list` has lines NAME TAB WORD TAB VALUE. */
static Status
find_users(Slice list, const char *property, Buf *names)
{
	while (list.len > 0) {
		Slice line = slice_take_until(&list, '\n'), name = slice_take_until(&line, '\t');

		if (slice_eq(slice_take_until(&line, '\t'), slice_str(property)))
			KV_TRY(buf_printf(names, " %.*s", (int) name.len, (const char *) name.data));
	}
	return ST_OK;
}

static void
report_users(Doctor *d, Slice list, const char *property, const char *what)
{
	DoctorFinding f = { .severity = SEVERITY_WARNING,
						.check = "logins",
						.fix = "kvctl user passwd NAME  # then give its programs the new password" };
	Buf names = {};

	d->out_of_memory |= find_users(list, property, &names) != ST_OK;
	/* Names that do not fit into one finding go into the next one. */
	for (Slice rest = slice_buf(&names); rest.len > 0;) {
		size_t n = rest.len < FINDING_TEXT ? rest.len : FINDING_TEXT;

		while (n < rest.len && rest.data[n] != ' ')
			n--;
		(void) snprintf(f.text, sizeof f.text, "these users have %s:%.*s", what, (int) n,
						(const char *) rest.data);
		doctor_add(d, "cluster", &f);
		rest = slice_after(rest, n);
	}
	buf_free(&names);
}

void
doctor_check_users(Doctor *d)
{
	DoctorFinding f = { .severity = SEVERITY_UNCHECKED, .check = "logins" };
	kv_value list = {};
	int code = kv_user(d->ctl->client, KV_USER_LIST, nullptr, nullptr, 0, (int) d->ctl->timeout_ms, &list);

	if (code == KV_OK) {
		report_users(d, slice_of(list.data, list.len), "short", "a short password");
		report_users(d, slice_of(list.data, list.len), "hashed",
					 "a password from Redis' unsalted hash, with which kvctl and libkv cannot log in");
	} else if (code != KV_DENIED) {
		(void) snprintf(f.text, sizeof f.text, "the passwords of the users: %s", status_detail());
		doctor_add(d, "cluster", &f);
	}
	kv_value_free(&list);
}

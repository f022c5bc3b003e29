/*
 * password_use.c - asks every node when a user's passwords were last used (password_use.h).
 *
 * A node knows only of its own clients, and only since its start. So "not used" holds from the latest start on, and
 * only if every node has answered.
 */
#include "password_use.h"

#include "activity/commands_clients.h"
#include "cluster/member_view.h"
#include "common/integer.h"
#include "port/clock.h"

/* A use within this time is shown as going on. Nodes count open connections as a use at the time of the question. */
#define NOW_MS 10000

typedef struct Uses {
	const char *user;
	uint64_t since_ms, last_ms[2];
	size_t passwords;
	bool has_answer;
	/* A node that has not answered, or "". */
	char silent[MEMBER_NAME_TEXT];
} Uses;

/* A MemberVisit. */
static void
ask_node(void *arg, const char *name, kv_client *node, Status st)
{
	Uses *u = arg;
	const kv_bytes words[] = { kv_str("KVD"), kv_str("PASSWORDS"), kv_str(u->user) };
	kv_answer *times = NULL;

	if (st == ST_OK && kv_call(node, words, 3, NULL, &times) == KV_OK && times->count > 0) {
		u->has_answer = true;
		u->since_ms = max_u64(u->since_ms, (uint64_t) times->elements[0].integer);
		u->passwords = min_u64(times->count - 1, 2);
		for (size_t i = 0; i < u->passwords; i++)
			u->last_ms[i] = max_u64(u->last_ms[i], (uint64_t) times->elements[i + 1].integer);
	} else {
		snprintf(u->silent, sizeof u->silent, "%s", name);
	}
	kv_answer_free(times);
}

static int
describe(const Uses *u, size_t i, char *out, size_t size)
{
	static const char *const names[] = { "new: ", ", old: " };
	const char *name = u->passwords > 1 ? names[i] : "";
	uint64_t now_ms = clock_wall_ms(), at_ms = u->last_ms[i] != 0 ? u->last_ms[i] : u->since_ms;
	char age[SHORT_TEXT_BYTES];

	short_time_text(now_ms > at_ms ? now_ms - at_ms : 0, age);
	if (u->last_ms[i] == 0)
		return snprintf(out, size, "%snot in the last %s", name, age);
	return at_ms + NOW_MS > now_ms ? snprintf(out, size, "%snow", name)
								   : snprintf(out, size, "%s%s ago", name, age);
}

bool
password_use_text(Ctl *ctl, const char *user, char out[PASSWORD_USE_TEXT])
{
	Uses u = { .user = user };
	size_t len = 0;

	out[0] = '\0';
	member_visit_all(ctl, ask_node, &u);
	for (size_t i = 0; i < u.passwords; i++)
		len += (size_t) describe(&u, i, out + len, PASSWORD_USE_TEXT - len);
	if (len > 0 && u.silent[0] != '\0')
		snprintf(out + len, PASSWORD_USE_TEXT - len, "; unknown at %s", u.silent);
	return u.has_answer;
}

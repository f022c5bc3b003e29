/*
 * trial_users.c - kvctl trial: the users of Redis, and whether kvd-redis-server starts with them.
 *
 * A trial finds what would break if kvd replaced a Redis (trial.h). kvd cannot express every rule of Redis' ACLs, and
 * kvd-redis-server, the *launcher*, refuses to start with such a user.
 *
 * Instead of repeating the launcher's rules, this file runs kvd-redis-server --check for each line of ACL LIST.
 * Password hashes are first replaced by made-up passwords, so that none appears on that command line.
 */
#include <unistd.h>

#include "common/slice_take.h"
#include "trial.h"

/*
 * The most arguments for kvd-redis-server. A directive may have fewer, so it refuses a line that is cut at this limit.
 */
#define ARGUMENTS_MAX 256
#define BEFORE_CAUSE ": user: "
#define CHECK_FILE "kvd-redis-server --check redis.conf checks your file itself."

/*
 * Appends the words after "user" in a line of ACL LIST, each with a NUL, as redis.conf would probably have them. A hash
 * becomes a made-up password. resetchannels is dropped, which Redis lists for each user with less than all channels.
 */
static Status
take_rules(Slice rules, Buf *words)
{
	for (int n = 0; rules.len > 0; n++) {
		Slice word = slice_take_until(&rules, ' ');
		char password[INTEGER_TEXT_MAX + 1];

		(void) snprintf(password, sizeof password, ">%d", n);
		if (n > 0 && slice_eq(word, slice_str("resetchannels")))
			continue;
		if (n > 0 && slice_has_prefix(word, slice_str("#")))
			word = slice_str(password);
		KV_TRY(buf_append(words, word.data, word.len));
		KV_TRY(buf_append(words, "", 1));
	}
	return ST_OK;
}

static void
report_refusal(Trial *t, const char *name, const char *said)
{
	const char *cause = strstr(said, BEFORE_CAUSE);

	if (cause == NULL) {
		trial_add(t, SEVERITY_UNCHECKED, "settings", NULL, CHECK_FILE,
				  "whether kvd-redis-server takes the user %s: %.*s", name, (int) strcspn(said, "\n"), said);
		return;
	}
	cause += strlen(BEFORE_CAUSE);
	trial_add(t, SEVERITY_PROBLEM, "settings", NULL, CHECK_FILE,
			  "kvd-redis-server does not start if redis.conf has the user %s: %.*s", name,
			  (int) strcspn(cause, "\n"), cause);
}

static Status
ask_launcher(Trial *t, const Buf *words)
{
	char kvd[CTL_PATH_MAX], launcher[CTL_PATH_MAX + sizeof "-redis-server"];
	const char *argv[ARGUMENTS_MAX + 1] = { launcher, "--check", "--user" };
	Buf said = { 0 };
	Status st = ST_OK;

	kvd_path(t->ctl, kvd, sizeof kvd);
	(void) snprintf(launcher, sizeof launcher, "%s-redis-server", kvd);
	for (size_t at = 0, n = 3; at < words->len && n < ARGUMENTS_MAX; at += strlen(argv[n++]) + 1)
		argv[n] = (const char *) words->data + at;
	if (scratch_run(t->ctl, argv, STDERR_FILENO, &said) != EXIT_DONE) {
		st = buf_append(&said, "", 1);
		if (st == ST_OK)
			report_refusal(t, argv[3], (const char *) said.data);
	}
	buf_free(&said);
	return st;
}

/*
 * Returns true for the trial's own user if it has no keys, as doc/coming-from-redis.md creates it.
 * Such a user serves no program.
 */
static bool
is_made_for_trial(const Trial *t, Slice rules)
{
	Slice name = slice_take_until(&rules, ' ');

	return slice_eq(name, slice_buf(&t->address.user)) && rules.len > 0 &&
		   memchr(rules.data, '~', rules.len) == NULL;
}

/* Checks the lines of ACL LIST, and counts the users in *users, including default but not one made for the trial. */
static Status
check_lines(Trial *t, Slice lines, size_t *users)
{
	Buf words = { 0 };
	Status st = ST_OK;
	RedisValue v;

	while (st == ST_OK && !ctl_interrupted && redis_take(&lines, &v) == ST_OK) {
		(void) slice_take_until(&v.text, ' ');
		if (v.text.len == 0 || is_made_for_trial(t, v.text))
			continue;
		++*users;
		if (!t->for_launcher)
			continue;
		buf_clear(&words);
		st = take_rules(v.text, &words);
		if (st == ST_OK)
			st = ask_launcher(t, &words);
	}
	buf_free(&words);
	return st;
}

Status
trial_check_users(Trial *t)
{
	RedisValue v;
	Slice lines;
	size_t users = 0;

	KV_TRY(trial_ask(t, "ACL LIST", "settings", "the users", &v, &lines));
	KV_TRY(check_lines(t, lines, &users));
	if (users > 1)
		trial_add(t, SEVERITY_ADVICE, "settings", NULL,
				  t->for_launcher
					  ? "kvd-redis-server makes a user for each user directive, and for each line of the "
						"aclfile. " CHECK_FILE
					  : "Copy them with kvctl user import (doc/redis-users.md).",
				  "Redis has %zu user%s besides default, and an import copies no users", users - 1,
				  users == 2 ? "" : "s");
	return ST_OK;
}

/*
 * trial_scratch.c - kvctl trial: starts and removes the temporary (*scratch*) kvd.
 *
 * A trial finds what would break if kvd replaced a Redis, by trying its data and requests on this server (trial.h).
 * That copy of the user's data must neither be open to other local users nor stay behind.
 *
 * So the server requires a login, and the only usable credential is the file admin.key in its private directory. If
 * kvctl is killed, a child process that waits for its exit, the *keeper* (port/keeper.h), removes the directory. If
 * the keeper is killed too, the next trial in the same place does.
 */
#include <stdlib.h>

#include "common/scram.h"
#include "port/fs.h"
#include "port/proc.h"
#include "trial.h"

static void
remove_directory(const void *arg)
{
	const Trial *t = arg;
	ScratchDir dir = t->scratch.dir;

	/* A keeper has none of its owner's descriptors. */
	dir.lock = -1;
	scratch_drop(t->ctl, &dir);
}

/*
 * Makes the server require a login. That needs an administrator, so it adds one with random keys and no known password.
 */
static Status
require_login(kv_client *client)
{
	uint8_t verifier[SCRAM_SALT + sizeof(ScramKeys)];
	char password[2 * sizeof verifier + 32];
	size_t at = (size_t) snprintf(password, sizeof password, "password=%d,", SCRAM_ROUNDS_TYPED);
	kv_value answer = { 0 };
	int code;

	KV_TRY(proc_random(verifier, sizeof verifier));
	for (size_t i = 0; i < sizeof verifier; i++)
		at += (size_t) snprintf(password + at, sizeof password - at, "%02x", verifier[i]);
	code = kv_user(client, KV_USER_ADD, "trial", (kv_bytes[]){ kv_str(password), kv_str("admin=yes") }, 2, 0,
				   &answer);
	if (code == KV_OK)
		code = kv_user(client, KV_USER_MODE, NULL, (kv_bytes[]){ kv_str("mode=required") }, 1, 0, &answer);
	kv_value_free(&answer);
	return (Status) code;
}

/* Sets s->address to the scratch kvd, with the admin key as the login for the Redis protocol. */
static Status
find_address(TrialScratch *s)
{
	SourceAddress *a = &s->address;
	char path[CTL_PATH_MAX + 16], *key;
	kv_info info;
	size_t len;
	Status st;

	kv_get_info(s->client, &info);
	a->port = info.port;
	(void) snprintf(a->host, sizeof a->host, "%s", info.host);
	(void) snprintf(a->shown, sizeof a->shown, "the temporary kvd");
	(void) snprintf(path, sizeof path, "%s/admin.key", s->dir.path);
	KV_TRY(fs_read_file(path, CTL_PATH_MAX, &key, &len));
	st = buf_set(&a->password, slice_of(key, strcspn(key, "\n")));
	free(key);
	return st == ST_OK ? buf_set(&a->user, slice_str("#local")) : st;
}

int
trial_scratch_begin(Trial *t)
{
	TrialScratch *s = &t->scratch;
	int code;

	s->redis = (Source){ .address = &s->address, .conn = CONN_NONE };
	scratch_sweep(t->ctl, t->work_dir);
	code = scratch_make(t->ctl, t->work_dir, 0, &s->dir);
	if (code != EXIT_DONE)
		return code;
	if (keeper_start(&s->keeper, &(KeeperWork){ .clean_up = remove_directory, .arg = t }) != ST_OK)
		return ctl_fail_hint(t->ctl, KV_USAGE, "");
	s->client = scratch_start(t->ctl, s->dir.path, &s->pid);
	if (s->client == NULL)
		return EXIT_USAGE;
	if (require_login(s->client) == ST_OK && find_address(s) == ST_OK)
		return EXIT_DONE;
	return ctl_fail_hint(t->ctl, (int) status_prefix(ST_USAGE, "the temporary kvd"), "");
}

void
trial_scratch_end(Trial *t)
{
	TrialScratch *s = &t->scratch;

	source_close(&s->redis);
	kv_close(s->client);
	scratch_stop(s->pid);
	scratch_drop(t->ctl, &s->dir);
	keeper_end(&s->keeper);
	buf_free(&s->address.user);
	buf_free(&s->address.password);
}

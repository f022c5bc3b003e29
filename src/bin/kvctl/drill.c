/*
 * drill.c - backup --drill: can it be restored, and is it what the server has?
 *
 * The server says the hash of its contents at a position, the one that its replicas agree on. The backup is brought up
 * to there and restored by kvd, which hashes what has come out. So the proof covers everything in between: tables, log,
 * the folder, and restoring.
 */
#include <inttypes.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "backup_source.h"
#include "scratch.h"

#define HASH_TEXT 16

typedef struct Contents {
	Lsn at; /* 0: not known */
	char hash[HASH_TEXT + 1];
} Contents;

/* "... hash 0123456789abcdef ..." */
static bool
take_hash(const char *text, Contents *c)
{
	const char *p = strstr(text, "hash ");

	if (p == NULL || strspn(p + 5, "0123456789abcdef") != HASH_TEXT)
		return false;
	snprintf(c->hash, sizeof c->hash, "%.16s", p + 5);
	return true;
}

/* As of a position that is agreed on now. */
static int
ask_server(Ctl *ctl, kv_client *client, Contents *c)
{
	kv_value text = { 0 };
	const char *p;
	int code = kv_cluster(client, KV_CLUSTER_CHECK, NULL, NULL, 0, CTL_DRILL_MS, &text);

	if (code == KV_OK && text.data != NULL && take_hash(text.data, c)) {
		p = strpbrk(text.data, "0123456789"); /* the position comes first */
		c->at = p != NULL ? strtoull(p, NULL, 10) : 0;
	}
	kv_value_free(&text);
	if (code == KV_OK && c->at == 0)
		code = status_fail(ST_USAGE,
						   "the server does not report the hash of its contents: it is an older release");
	return code == KV_OK ? EXIT_DONE : ctl_fail(ctl, code);
}

static int
compare(Ctl *ctl, const char *said, const Contents *server)
{
	Contents restored = { .at = 0 };

	if (!take_hash(said, &restored) || strcmp(restored.hash, server->hash) != 0) {
		(void) status_fail(
			ST_CORRUPT,
			"what was restored is NOT what the server has at log position %" PRIu64
			" (hash %s instead of %s). Keep the backups and the server as they are, and look for damage: "
			"kvctl cluster check, kvctl backup --verify",
			server->at, restored.hash, server->hash);
		return ctl_fail_hint(ctl, KV_USAGE, "");
	}
	output_fact(&ctl->out, "hash", CELL_OF_STR(server->hash),
				"the backup was restored, and has exactly what the server has");
	return EXIT_DONE;
}

int
drill(Ctl *ctl, const char *root, const char *dir, const BackupTask *task)
{
	Contents server = { .at = 0 };
	int code = EXIT_DONE;
	kv_client *client = ctl_client(ctl, &code);
	Buf said = { 0 };
	char lsn[24];

	if (client == NULL)
		return code;
	if (mkdir(dir, 0700) != 0) { /* so that what is removed at the end is ours */
		(void) status_fail_errno(ST_IO_ERROR,
								 "cannot make \"%s\", where the backup is to be restored for the test", dir);
		return ctl_fail_hint(ctl, KV_USAGE, "name a directory that does not exist");
	}
	scratch_defer_signals();
	code = ask_server(ctl, client, &server);
	if (code == EXIT_DONE)
		code = backup_into(ctl, root, task);
	if (code == EXIT_DONE) {
		snprintf(lsn, sizeof lsn, "%" PRIu64, server.at + 1);
		code = scratch_restore(ctl, root, dir,
							   (const char *const[]){ "--anyway", "--hash", "--lsn", lsn, NULL }, &said);
	}
	if (code == EXIT_DONE)
		code = compare(ctl, (const char *) said.data, &server);
	buf_free(&said);
	scratch_remove(ctl, dir);
	scratch_resume_signals();
	return code;
}

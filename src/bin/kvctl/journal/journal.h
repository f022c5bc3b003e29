/*
 * journal.h - kvctl journal: writes while the operator makes things fail, and says whether each acknowledged write is
 * still there. It injects no faults itself.
 *
 * It lets an operator test on their own machines that a crash or a power cut loses no write. The acknowledged keys are
 * listed in a local file, the *journal*, so that a later run can check them, too.
 *
 * journal.c         the command, and the loop of writes
 * journal_file.c    the list of acknowledged writes (doc/dev/formats.md), and its check
 * journal_report.c  what it prints
 */
#ifndef KVCTL_JOURNAL_H
#define KVCTL_JOURNAL_H

#include "kvctl.h"

/* The size of the keys' prefix, including its random part. */
#define JOURNAL_PREFIX_MAX 160
#define JOURNAL_KEY_MAX (JOURNAL_PREFIX_MAX + 24)
#define JOURNAL_CLUSTER_MAX 40
#define JOURNAL_RANDOM_DIGITS 16

typedef struct Journal {
	Ctl *ctl;
	kv_client *client;
	const char *path;
	FILE *file;
	char prefix[JOURNAL_PREFIX_MAX];
	/* The id of the cluster that has got the writes, in hexadecimal. */
	char cluster[JOURNAL_CLUSTER_MAX];
	bool shows_progress;
	uint64_t acknowledged;
	/* `failed` counts the writes that were certainly not applied, and `unknown` those that may have been. */
	uint64_t failed, unknown;
	uint64_t longest_pause_ns, slowest_ns;
	uint64_t lost;
} Journal;

int run_journal(Ctl *ctl, const Args *a);
/* Returns true if this code of libkv means an outage, which ends when the nodes are back. */
bool journal_is_outage(int code);

/* ---- journal_file.c. These functions return USAGE for any trouble with the file */
/* Creates the journal's file, and writes its header. It fails if the file exists. */
KV_CHECK Status journal_create(Journal *j);
/* Opens an existing journal for a check, and sets j->prefix and j->cluster from its header. */
KV_CHECK Status journal_open(Journal *j);
/* Appends an acknowledged key to the file, and sets *at to the offset of the new line. */
KV_CHECK Status journal_append(Journal *j, const char *key, off_t *at);
/* Records in the file that the keys are about to be deleted, so that no later check takes them for lost. */
KV_CHECK Status journal_seal(Journal *j);
/*
 * Reads back at most `most` keys, beginning at the file offset `from`, and reports those that are lost. It waits for
 * the end of an outage as long as the client's timeout. Sets *checked to the number of keys that it has read.
 */
KV_CHECK Status journal_check(Journal *j, off_t from, uint64_t most, uint64_t *checked);

/* ---- journal_report.c */
void journal_report_begin(const Journal *j);
/* Shows one line of progress on a terminal, which the next report replaces. */
void journal_show_progress(const Journal *j, const char *fmt, ...) KV_PRINTF(2, 3);
void journal_clear_progress(const Journal *j);
/*
 * Reports a time in which no write was acknowledged. `leader` names the leader after it, or is empty if that is not
 * known.
 */
void journal_report_pause(const Journal *j, uint64_t pause_ns, const char *leader);
void journal_report_loss(const Journal *j, const char *key, uint64_t written_ms, bool is_changed);
/*
 * Prints the final counts. has_written is true if this process made the writes, and so knows the pauses and failures.
 */
void journal_report_result(const Journal *j, bool has_written);

#endif

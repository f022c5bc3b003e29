/*
 * journal_file.c - kvctl journal: the list of acknowledged writes, and whether all of them are there.
 *
 * The command tests whether a cluster loses writes in a failure (journal.h). The list is a local text file, so it
 * survives that failure, and --check can read the keys back later.
 *
 * The value of a key is the key itself. A line is flushed at once, so a killed kvctl lacks at most its last write.
 */
#include <inttypes.h>
#include <stdlib.h>
#include <unistd.h>

#include "common/integer.h"
#include "journal.h"
#include "port/clock.h"

#define HEAD "# kvctl journal 1 "
#define SEAL "# deleted\n"
/* The size of a buffer for any line of the file, including the header. */
#define LINE_BYTES (JOURNAL_KEY_MAX + JOURNAL_CLUSTER_MAX + 32)
#define BATCH_KEYS 500
#define RETRY_US 100000

typedef struct Batch {
	char key[BATCH_KEYS][LINE_BYTES];
	uint64_t written_ms[BATCH_KEYS];
	size_t n;
} Batch;

/* ---- writing */

static Status
flush(const Journal *j)
{
	if (fflush(j->file) != 0 || ferror(j->file))
		return status_fail_errno(ST_USAGE, "cannot write \"%s\"", j->path);
	return ST_OK;
}

Status
journal_create(Journal *j)
{
	if (access(j->path, F_OK) == 0)
		return status_fail(ST_USAGE, "\"%s\" exists: name a new file, or read its writes back with --check",
						   j->path);
	j->file = fopen(j->path, "w+x");
	if (j->file == NULL)
		return status_fail_errno(ST_USAGE, "cannot make \"%s\"", j->path);
	(void) fprintf(j->file, HEAD "%s %s\n", j->prefix, j->cluster);
	return flush(j);
}

/* Seeks to the end of the file, because a check may have left the position anywhere. Sets *at to that offset. */
static Status
seek_end(const Journal *j, off_t *at)
{
	if (fseeko(j->file, 0, SEEK_END) != 0 || (*at = ftello(j->file)) < 0)
		return status_fail_errno(ST_USAGE, "cannot find the end of \"%s\"", j->path);
	return ST_OK;
}

Status
journal_append(Journal *j, const char *key, off_t *at)
{
	KV_TRY(seek_end(j, at));
	(void) fprintf(j->file, "%s\t%" PRIu64 "\n", key, clock_wall_ms());
	return flush(j);
}

Status
journal_seal(Journal *j)
{
	off_t at;

	KV_TRY(seek_end(j, &at));
	(void) fputs(SEAL, j->file);
	return flush(j);
}

/* ---- reading */

Status
journal_open(Journal *j)
{
	char line[sizeof HEAD + JOURNAL_PREFIX_MAX + JOURNAL_CLUSTER_MAX] = "", end[sizeof SEAL] = "";
	const char *prefix = line + strlen(HEAD), *space;

	j->file = fopen(j->path, "r");
	if (j->file == NULL || (fgets(line, sizeof line, j->file) == NULL && ferror(j->file)))
		return status_fail_errno(ST_USAGE, "cannot read \"%s\"", j->path);
	if (!slice_has_prefix(slice_str(line), slice_str(HEAD)) || strchr(line, '\n') == NULL)
		return status_fail(ST_USAGE, "\"%s\" is no file of kvctl journal", j->path);
	*strchr(line, '\n') = '\0';
	space = prefix + strcspn(prefix, " ");
	(void) snprintf(j->prefix, sizeof j->prefix, "%.*s", (int) (space - prefix), prefix);
	(void) snprintf(j->cluster, sizeof j->cluster, "%s", space + (*space == ' '));
	if (fseeko(j->file, -(off_t) strlen(SEAL), SEEK_END) == 0 && fgets(end, sizeof end, j->file) != NULL &&
		strcmp(end, SEAL) == 0)
		return status_fail(
			ST_USAGE,
			"the keys of \"%s\" were deleted after a good check; write the next journal with --keep",
			j->path);
	return ST_OK;
}

/* Returns true if `line` is incomplete and the rest of the file is zeros. A power cut may leave that, as on XFS. */
static bool
ends_in_zeros(FILE *file, const char *line)
{
	int c = 0;

	if (strchr(line, '\n') != NULL || strlen(line) == LINE_BYTES - 1)
		return false;
	while (c == 0)
		c = getc(file);
	return c == EOF && !ferror(file);
}

/*
 * Adds the next line of the file to the batch. Returns NOT_FOUND at the end. A last line without its newline is
 * ignored, because kvctl was killed while it wrote that.
 */
static Status
read_entry(const Journal *j, Batch *b)
{
	char *line = b->key[b->n], *tab;
	bool is_read;

	do
		is_read = fgets(line, LINE_BYTES, j->file) != NULL;
	while (is_read && slice_has_prefix(slice_str(line), slice_str(HEAD)));
	if (ferror(j->file))
		return status_fail_errno(ST_USAGE, "cannot read \"%s\"", j->path);
	if (feof(j->file) || ends_in_zeros(j->file, line))
		return ST_NOT_FOUND;
	tab = strchr(line, '\t');
	if (tab == NULL || !slice_has_prefix(slice_str(line), slice_str(j->prefix)) ||
		!integer_parse_u64(slice_of(tab + 1, strcspn(tab + 1, "\n")), &b->written_ms[b->n]))
		return status_fail(ST_USAGE, "\"%s\" is damaged before byte %lld", j->path,
						   (long long) ftello(j->file));
	*tab = '\0';
	b->n++;
	return ST_OK;
}

static int
read_keys(const Journal *j, const kv_bytes *keys, size_t n, kv_items *items)
{
	kv_read_options newest = { .read = KV_READ_LINEARIZABLE };
	uint64_t until_ms, now_ms;
	kv_info info;

	kv_get_info(j->client, &info);
	until_ms = clock_mono_ms() + (uint64_t) info.timeout_ms;
	for (;;) {
		int code = ctl_interrupted ? KV_CLOSED : kv_mget(j->client, keys, n, &newest, items);

		if (code == KV_OK)
			return code;
		if (ctl_interrupted) {
			(void) status_fail(ST_CLOSED, "the check was interrupted");
			return KV_CLOSED;
		}
		now_ms = clock_mono_ms();
		if (now_ms >= until_ms || (!journal_is_outage(code) && !ctl_renew_key(j->ctl)))
			return code;
		newest.timeout_ms = (int) (until_ms - now_ms);
		journal_show_progress(j, "waiting for an answer, to read the keys back");
		clock_nap_us(RETRY_US);
	}
}

static Status
check_batch(Journal *j, const Batch *b)
{
	kv_bytes keys[BATCH_KEYS] = { 0 };
	kv_items items = { 0 };

	for (size_t i = 0; i < b->n; i++)
		keys[i] = kv_str(b->key[i]);
	KV_TRY((Status) read_keys(j, keys, b->n, &items));
	for (size_t i = 0; i < b->n; i++)
		if (!items.items[i].found || !slice_eq(slice_kv(items.items[i].value), slice_kv(keys[i]))) {
			j->lost++;
			journal_report_loss(j, b->key[i], b->written_ms[i], items.items[i].found);
		}
	kv_items_free(&items);
	return ST_OK;
}

static Status
check_entries(Journal *j, Batch *b, uint64_t most, uint64_t *checked)
{
	char count[32];
	Status st;

	do {
		b->n = 0;
		do
			st = *checked + b->n < most ? read_entry(j, b) : ST_NOT_FOUND;
		while (st == ST_OK && b->n < BATCH_KEYS);
		if (st != ST_OK && st != ST_NOT_FOUND)
			return st;
		if (b->n > 0)
			KV_TRY(check_batch(j, b));
		*checked += b->n;
		count_text(*checked, count, sizeof count);
		journal_show_progress(j, "%s keys read back", count);
	} while (st == ST_OK);
	return ST_OK;
}

Status
journal_check(Journal *j, off_t from, uint64_t most, uint64_t *checked)
{
	Batch *b;
	Status st;

	*checked = 0;
	if (fseeko(j->file, from, SEEK_SET) != 0)
		return status_fail_errno(ST_USAGE, "cannot read \"%s\"", j->path);
	b = malloc(sizeof *b);
	if (b == NULL)
		return status_fail(ST_OUT_OF_MEMORY, "no memory to read the keys back");
	st = check_entries(j, b, most, checked);
	free(b);
	return st;
}

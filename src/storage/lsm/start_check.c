/*
 * start_check.c - checks at a start that the files of the manifest are there, and are the right ones.
 *
 * A missing file must stop the start, and a listing of two folders shows that. Whether a file is cut, exchanged or of
 * a newer format shows only in its footer. Reading all footers of a terabyte would take a minute on a slow disk. So
 * the replay process reads only those of the newest tables and of some value files, which in a small store are all.
 * The compaction worker reads the others between its steps. Until then no wrong file is used, because each process
 * checks a file when it opens it.
 */
#include <inttypes.h>
#include <stdlib.h>

#include "common/elog.h"
#include "common/integer.h"
#include "ipc/nodestate.h"
#include "lsm_internal.h"
#include "port/fs.h"

/* The start reads the footers of this many tables, and of as many value files. */
#define CHECKED_AT_START 128
/* One step of the compaction worker reads this many footers. A flush waits for that. */
#define CHECKED_PER_STEP 32
#define NAME_DIGITS 16

/* ---- the replay process */

typedef struct Listing {
	const char *ending;
	ARRAY_OF(uint64_t) numbers;
} Listing;

static Status
collect_number(void *arg, const char *name)
{
	Listing *l = arg;
	uint64_t number;

	if (strspn(name, "0123456789abcdef") != NAME_DIGITS || strcmp(name + NAME_DIGITS, l->ending) != 0)
		return ST_OK;
	number = strtoull(name, NULL, 16);
	return buf_append(&l->numbers.buf, &number, sizeof number);
}

/*
 * Lists the numbers of the files in a folder, in ascending order. A missing folder counts as empty: a copy through an
 * object store has no empty folders.
 */
static Status
list_folder(const char *folder, Listing *l)
{
	Status st = fs_list(folder, collect_number, l);

	if (l->numbers.buf.len > 0)
		qsort(l->numbers.buf.data, ARRAY_COUNT(l->numbers), sizeof(uint64_t), u64_order);
	return st == ST_NOT_FOUND ? ST_OK : st;
}

static bool
lacks(const Listing *l, uint64_t number)
{
	return l->numbers.buf.len == 0 ||
		   bsearch(&number, l->numbers.buf.data, l->numbers.buf.len / sizeof number, sizeof number,
				   u64_order) == NULL;
}

/*
 * Checks the files that the start has time for. A file that the listing lacks is opened, too, which fails with a
 * message that names it.
 */
static Status
check_listed(const Version *v, const Listing *tables, const Listing *values)
{
	uint64_t newest_from = v->nnumbers > CHECKED_AT_START ? v->numbers[v->nnumbers - CHECKED_AT_START] : 0;

	for (uint32_t i = 0; i < v->nvalues; i++) {
		const ValueFileInfo *f = &v->values[i].file->info;

		if (i < CHECKED_AT_START || lacks(values, f->file_id))
			KV_TRY(value_file_check(f));
	}
	for (uint32_t level = 0; level < LSM_LEVELS; level++)
		for (uint32_t i = 0; i < v->ntables[level]; i++) {
			const TableInfo *t = &v->tables[level][i]->info;

			if (t->number >= newest_from || lacks(tables, t->number))
				KV_TRY(table_file_check(t));
		}
	return ST_OK;
}

Status
start_check_files(const Version *v)
{
	Listing tables = { .ending = ".kvt" }, values = { .ending = ".kvv" };
	Status st = list_folder(LSM_TABLES_DIR, &tables);

	if (st == ST_OK)
		st = list_folder(VALUE_DIR, &values);
	if (st == ST_OK)
		st = check_listed(v, &tables, &values);
	buf_free(&tables.numbers.buf);
	buf_free(&values.numbers.buf);
	return st;
}

/* ---- the compaction worker */

/*
 * The files that the start has not checked. These are copies, because compactions free the entries of the list
 * meanwhile.
 */
static struct {
	ARRAY_OF(TableInfo) tables;
	ARRAY_OF(ValueFileInfo) values;
	uint64_t checked, failed;
} unchecked;

static void
forget_unchecked(void)
{
	buf_free(&unchecked.tables.buf);
	buf_free(&unchecked.values.buf);
	unchecked.checked = unchecked.failed = 0;
}

Status
start_check_plan_rest(const Version *v)
{
	forget_unchecked();
	for (uint32_t i = CHECKED_AT_START; i < v->nvalues; i++)
		KV_TRY(buf_append(&unchecked.values.buf, &v->values[i].file->info, sizeof(ValueFileInfo)));
	for (uint32_t level = 0; level < LSM_LEVELS && v->nnumbers > CHECKED_AT_START; level++)
		for (uint32_t i = 0; i < v->ntables[level]; i++) {
			const TableInfo *t = &v->tables[level][i]->info;

			if (t->number < v->numbers[v->nnumbers - CHECKED_AT_START])
				KV_TRY(buf_append(&unchecked.tables.buf, t, sizeof *t));
		}
	return ST_OK;
}

static void
take_last(Buf *list, void *out, size_t size)
{
	list->len -= size;
	memcpy(out, list->data + list->len, size);
}

/*
 * Checks the next table or value file that is still unchecked. A file that a compaction has dropped since the start
 * needs no check.
 */
static Status
check_next(void)
{
	ValueFileInfo f;
	TableInfo t;

	if (unchecked.tables.buf.len > 0) {
		take_last(&unchecked.tables.buf, &t, sizeof t);
		return lsm_version_has(lsm_writer.current, t.number) ? table_file_check(&t) : ST_OK;
	}
	take_last(&unchecked.values.buf, &f, sizeof f);
	return lsm_version_has(lsm_writer.current, f.file_id) ? value_file_check(&f) : ST_OK;
}

static bool
has_unchecked(void)
{
	return unchecked.tables.buf.len > 0 || unchecked.values.buf.len > 0;
}

bool
lsm_check_some_files(void)
{
	if (!has_unchecked())
		return false;
	for (int i = 0; i < CHECKED_PER_STEP && has_unchecked(); i++) {
		Status st = check_next();

		unchecked.checked++;
		if (st == ST_OK)
			continue;
		unchecked.failed++;
		elog(LOG_LEVEL_ERROR, "reads of a file will fail: %s", status_detail());
		if (st == ST_CORRUPT && nodestate() != NULL)
			atomic_store(&nodestate()->damaged, 1);
	}
	if (has_unchecked())
		return true;
	elog(LOG_LEVEL_LOG, "checked the %" PRIu64 " files that the start had only listed: %" PRIu64 " failed",
		 unchecked.checked, unchecked.failed);
	forget_unchecked();
	return false;
}

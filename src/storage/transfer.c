/*
 * transfer.c - the engine's tables to and from another node: the door to storage/lsm's export and install.
 *
 * Export: any attached process, under a pin that lasts as long as the links take. Install: replay process,
 * alone.
 */
#include "storage/transfer.h"

#include <stdio.h>

#include "common/elog.h"
#include "common/integer.h"
#include "ipc/epoch.h"
#include "ipc/stop_point.h"
#include "kvstore_internal.h"
#include "port/fs.h"
#include "storage/value_file.h"

#define PLAN_OF(p) (&(LsmPlan){ (p)->manifest, (p)->first_table })

static TransferSum
sum_of(const LsmSum *s)
{
	return (TransferSum){ s->state.flushed, s->state.flushed_term, s->state.flushed_time,
						  s->files,         s->file_bytes,         s->list_bytes };
}

Status
transfer_export(const char *dir, TransferSum *out)
{
	LsmSum sum;
	Status st;

	KV_TRY(fs_mkdir(dir));
	epoch_enter();
	st = lsm_export(atomic_load(&kvs->current)->version, dir, &sum);
	epoch_leave();
	if (st == ST_OK) {
		*out = sum_of(&sum);
		return ST_OK;
	}
	if (fs_remove_dir(dir) != ST_OK)
		elog(LOG_LEVEL_WARNING, "cannot remove %s now, the next start removes it", dir);
	return st;
}

void
transfer_path(const char *dir, uint64_t number, char *out, size_t size)
{
	if (number == TRANSFER_LIST)
		snprintf(out, size, "%s/" LSM_LIST, dir);
	else
		lsm_exported_path(dir, number, out, size);
}

bool
transfer_is_value_file(uint64_t number)
{
	return (number & VALUE_ID_BIT) != 0;
}

/* ---- receiving: TransferList is LsmList under a name that is known outside */
static const LsmList *
inner(const TransferList *l)
{
	return (const LsmList *) (const void *) l;
}

Status
transfer_list_read(const char *dir, TransferList **out)
{
	char path[FS_PATH_MAX];
	LsmList *l;

	transfer_path(dir, TRANSFER_LIST, path, sizeof path);
	KV_TRY(lsm_list_read(path, &l));
	*out = (TransferList *) (void *) l;
	return ST_OK;
}

void
transfer_list_free(TransferList *l)
{
	lsm_list_free((LsmList *) (void *) l);
}

void
transfer_list_sum(const TransferList *l, TransferSum *out)
{
	*out = sum_of(lsm_list_sum(inner(l)));
}

TransferFile
transfer_list_file(const TransferList *l, uint64_t i)
{
	LsmFile f = lsm_list_file(inner(l), i);

	return (TransferFile){ f.number, f.file_id, f.bytes };
}

void
transfer_fetched_path(const char *dir, const TransferFile *f, char *out, size_t size)
{
	lsm_fetched_path(dir, &(LsmFile){ f->number, f->file_id, f->bytes }, out, size);
}

Status
transfer_verify(const TransferList *l, uint64_t i, const char *dir,
				void (*progress)(void *arg, uint64_t bytes), void *arg)
{
	/* Without a pin: it reads past the cache, a file that nobody removes, and may take long. */
	return lsm_list_verify(inner(l), i, dir, progress, arg);
}

static Status
append_files(const Version *v, Buf *out)
{
	for (int level = 0; level < LSM_LEVELS; level++)
		for (uint32_t i = 0; i < v->ntables[level]; i++) {
			const TableInfo *t = &v->tables[level][i]->info;

			KV_TRY(buf_append(out, &(TransferFile){ t->number, t->file_id, t->bytes }, sizeof(TransferFile)));
		}
	for (uint32_t i = 0; i < v->nvalues; i++) {
		const ValueFileInfo *f = &v->values[i].file->info;

		KV_TRY(buf_append(out, &(TransferFile){ f->file_id, f->file_id, f->bytes }, sizeof(TransferFile)));
	}
	return ST_OK;
}

Status
transfer_own_files(Buf *out)
{
	Status st;

	epoch_enter();
	st = append_files(atomic_load(&kvs->current)->version, out);
	epoch_leave();
	return st;
}

void
transfer_own_path(const TransferFile *f, char *out, size_t size)
{
	if ((f->number & VALUE_ID_BIT) != 0)
		value_path(f->file_id, out, size);
	else
		table_path(f->number, out, size);
}

typedef struct FolderSize {
	const char *dir;
	uint64_t bytes;
} FolderSize;

static Status
add_file_size(void *arg, const char *name)
{
	FolderSize *folder = arg;
	char path[FS_PATH_MAX];
	uint64_t bytes = 0;
	Status st;
	int fd;

	snprintf(path, sizeof path, "%s/%s", folder->dir, name);
	st = fs_open(path, FS_READ, &fd);
	if (st != ST_OK)
		return st == ST_NOT_FOUND ? ST_OK : st;
	st = fs_size(fd, &bytes);
	folder->bytes += bytes;
	KV_TRY(fs_close(fd));
	return st;
}

/* The folders are measured, because the tables of an unfinished large write are in no Version. */
Status
transfer_own_bytes(uint64_t *bytes)
{
	FolderSize tables = { .dir = TABLE_DIR }, values = { .dir = VALUE_DIR };

	KV_TRY(fs_list(tables.dir, add_file_size, &tables));
	KV_TRY(fs_list(values.dir, add_file_size, &values));
	*bytes = tables.bytes + values.bytes + (wal_written() - min_u64(wal_written(), wal_files_floor()));
	return ST_OK;
}

bool
transfer_is_stalled(Lsn *flushed)
{
	*flushed = atomic_load(&kvs->flushed);
	return kvs->flush_lacks_space || wal_out_of_space();
}

/* The log goes first, because the new manifest needs some space. */
Status
transfer_discard(void)
{
	Lsn first = wal_first_lsn(&kvs->control);

	KV_TRY(wal_restart_without(first));
	stop_point("discard");
	return lsm_discard(first);
}

Status
transfer_plan(TransferPlan *out)
{
	LsmPlan plan;

	KV_TRY(lsm_install_plan(&plan));
	*out = (TransferPlan){ plan.manifest, plan.first_table };
	return ST_OK;
}

Status
transfer_install(const TransferPlan *plan, const TransferList *l, const char *dir)
{
	return lsm_install(PLAN_OF(plan), inner(l), dir);
}

Status
transfer_installed(const TransferPlan *plan, bool *done)
{
	return lsm_installed(PLAN_OF(plan), done);
}

Status
transfer_tables_end(TransferSum *out)
{
	LsmSum sum = { 0 };

	KV_TRY(lsm_state_now(&sum.state));
	*out = sum_of(&sum);
	return ST_OK;
}

Status
transfer_flushed(Lsn *flushed)
{
	TransferSum end;

	KV_TRY(transfer_tables_end(&end));
	*flushed = end.flushed;
	return ST_OK;
}

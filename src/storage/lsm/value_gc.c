/*
 * value_gc.c - what a compaction does with values that lie in value files: nothing, as a rule.
 *
 * Compaction worker only. References are copied as they are, so keys are written anew without their values. Values are
 * read, and written to a file of the compaction's own, where value_sort.c has chosen their file for that, or where the
 * table would refer to too many files. What is dropped needs nothing: the new tables do not count it.
 *
 * Values are copied in the order of their keys until the room is used up. The others stay for a later compaction.
 */
#include <stdlib.h>

#include "common/elog.h"
#include "common/integer.h"
#include "port/fs.h"
#include "value_choice.h"

uint64_t value_gc_copy_max = VALUE_COPY_BYTES;
uint32_t value_gc_shares_end = VALUE_SHARES_MAX - VALUE_SHARES_OWN;
uint32_t value_gc_shares_max = VALUE_SHARES_MAX - VALUE_SHARES_OWN / 2;

Status
value_gc_begin(ValueGc *g, const Version *base, const Pick *p, const LsmSpace *space, uint64_t room, Edit *edit)
{
	PickConfig c = pick_config();

	g->base = base;
	g->sort_room = min_u64(min_u64(room, value_gc_copy_max), value_sort_room(space));
	g->out.edit = edit;
	g->out.file_bytes = c.table_size;
	return value_fates(&c, base, p, space, &g->fates);
}

uint64_t
value_gc_written(const ValueGc *g)
{
	return g->out.bytes + (g->out.builder != NULL ? value_builder_bytes(g->out.builder) : 0);
}

static int
fate_order(const void *file_id, const void *fate)
{
	return u64_order(file_id, &((const FileFate *) fate)->file_id);
}

/* NULL: the values of this file stay. */
static FileFate *
find_fate(const ValueGc *g, uint64_t file_id)
{
	size_t n = g->fates.len / sizeof(FileFate);

	return n > 0 ? bsearch(&file_id, g->fates.data, n, sizeof(FileFate), fate_order) : NULL;
}

static bool
is_copied(const ValueGc *g, const FileFate *f, const ValueRef *ref)
{
	if (f == NULL)
		return false;
	if (f->fate == VALUES_SORTED)
		return value_gc_written(g) + ref->length <= g->sort_room;
	/* The step was chosen so that its batch fits into the room. */
	return f->fate == VALUES_COLLECTED && g->relocated < value_gc_copy_max;
}

/* Nothing depends on this copy, so the node continues to serve all other keys. A read of this one fails as before. */
static void
leave_damaged_file(const ValueGc *g, FileFate *f)
{
	char path[FS_PATH_MAX];

	value_path(f->file_id, path, sizeof path);
	elog(LOG_LEVEL_ERROR, "%s cannot be read, so its dead values keep their space; run kvd --check: %s", path,
	     status_detail());
	version_values_find(g->base, f->file_id)->file->is_damaged = true;
	f->fate = VALUES_STAY;
}

static bool
one_too_many(const TableBuilder *b, uint64_t file_id)
{
	uint32_t n, at;
	const ValueShare *shares = table_builder_shares(b, &n);

	if (n < value_gc_shares_max)
		return false;
	at = value_share_find(shares, n, file_id);
	return at == n || shares[at].file_id != file_id;
}

bool
value_gc_full(const TableBuilder *b)
{
	uint32_t n;

	(void) table_builder_shares(b, &n);
	return n >= value_gc_shares_end;
}

static Status
copy_value(ValueGc *g, const TableBuilder *b, const ValueRef *ref, Slice value, Entry *e)
{
	e->value = value;
	g->copied = *ref;
	g->relocated += ref->length;
	/* The rest of the table's room for files has to last, so they get the largest size. */
	if (value_gc_full(b))
		g->out.file_bytes = 0;
	return value_writer_put(&g->out, e);
}

Status
value_gc_entry(ValueGc *g, const TableBuilder *b, Entry *e)
{
	bool is_forced;
	FileFate *f;
	ValueRef ref;
	Slice value;
	Status st;

	if (e->kind != ENTRY_VALUE_REF)
		return ST_OK;
	if (!value_ref_decode(e->value, &ref))
		return status_fail(ST_CORRUPT, "a table has a malformed reference to a value: restore this node's data");
	if (value_ref_eq(&ref, &g->copied)) { /* versions that differ in their deadlines only */
		value_writer_again(&g->out, e);
		return ST_OK;
	}
	f = find_fate(g, ref.file_id);
	is_forced = one_too_many(b, ref.file_id);
	if (!is_forced && !is_copied(g, f, &ref)) {
		g->output_values += f == NULL || f->fate == VALUES_STAY ? ref.length : 0;
		return ST_OK;
	}
	g->output_values += ref.length;
	st = value_read(&g->reader, e->value, (TableIterOptions){ .read_ahead = true }, &value);
	if (st == ST_OK)
		return copy_value(g, b, &ref, value, e);
	if ((st != ST_CORRUPT && st != ST_IO_ERROR) || is_forced)
		return st;
	leave_damaged_file(g, f);
	return ST_OK;
}

Status
value_gc_finish(ValueGc *g)
{
	return value_writer_finish(&g->out);
}

void
value_gc_free(ValueGc *g)
{
	buf_free(&g->reader.own);
	buf_free(&g->fates);
}

/*
 * rdb_template.c - the templates of Redis 8.10: lists of field names that many hashes of a file share. Pure.
 *
 * kvd reads Redis' dump files (RDB) to import their data. Such a file may list templates before its keys. A hash then
 * has only the id of its template, and a value for each name. kvd has no templates, so the reader remembers them, and
 * gives each such hash to its caller as ordinary fields and values. The file is read as a stream, so they stay in
 * memory until its end, up to RDB_TEMPLATES_MAX.
 */
#include "rdb_internal.h"

/* The bytes that a template takes beyond its names: its entry, its id, and its buckets in the index. */
#define TEMPLATE_COST 64

typedef struct Template {
	Slice id;
	/* The range in RdbReader.template_names, where each name follows its length of four bytes. */
	size_t at, size;
} Template;

static Status
add_name(RdbReader *r, Slice name)
{
	size_t used = r->template_names.len + r->templates.n * TEMPLATE_COST;
	uint8_t len[4];

	if (used + sizeof len + name.len > RDB_TEMPLATES_MAX)
		return status_fail(
			ST_BAD_VERSION,
			"its templates of hashes take more than %zu MB; store these hashes without templates",
			RDB_TEMPLATES_MAX >> 20);
	put_u32(len, (uint32_t) name.len);
	KV_TRY(buf_append(&r->template_names, len, sizeof len));
	return buf_append_slice(&r->template_names, name);
}

Status
rdb_read_template(RdbReader *r)
{
	uint64_t id, count;
	Template *t;

	KV_TRY(rdb_read_length(r, &id));
	KV_TRY(rdb_read_length(r, &count));
	r->templates.entry_size = sizeof *t;
	if (count == 0 || key_table_find(&r->templates, slice_of(&id, sizeof id)) != NULL)
		return rdb_damaged("a template of hashes");
	t = key_table_entry(&r->templates, slice_of(&id, sizeof id));
	if (t == NULL)
		return ST_OUT_OF_MEMORY;
	t->at = r->template_names.len;
	for (; count > 0; count--) {
		KV_TRY(rdb_read_string(r, &r->first));
		KV_TRY(add_name(r, slice_buf(&r->first)));
	}
	t->size = r->template_names.len - t->at;
	return ST_OK;
}

static Status
open_template(const RdbReader *r, uint64_t id, Reader *names)
{
	const Template *t = key_table_find(&r->templates, slice_of(&id, sizeof id));

	if (t == NULL)
		return rdb_damaged("the id of a hash's template");
	*names = reader_of(r->template_names.data + t->at, t->size);
	return ST_OK;
}

static Status
visit_field(Reader *names, Slice value, ItemVisit visit, void *arg)
{
	Slice name = read_bytes(names, read_u32(names));

	return visit(arg, &(Item){ .kind = ITEM_FIELD, .member = name, .value = value });
}

Status
rdb_read_packed_template_hash(RdbReader *r, ItemVisit visit, void *arg)
{
	Reader names = { 0 };
	Packed values;
	int64_t id;

	KV_TRY(rdb_read_string(r, &r->block));
	KV_TRY(packed_open(&values, PACKED_LISTPACK, slice_buf(&r->block)));
	KV_TRY(packed_next_integer(&values, &id));
	KV_TRY(open_template(r, (uint64_t) id, &names));
	while (reader_left(&names) > 0 && packed_has_more(&values)) {
		PackedElement value;

		KV_TRY(packed_next(&values, &value));
		KV_TRY(visit_field(&names, value.text, visit, arg));
	}
	return reader_left(&names) > 0 || packed_has_more(&values) ? rdb_damaged("a hash with a template")
															   : ST_OK;
}

Status
rdb_read_template_hash(RdbReader *r, ItemVisit visit, void *arg)
{
	Reader names = { 0 };
	uint64_t id;

	KV_TRY(rdb_read_length(r, &id));
	KV_TRY(open_template(r, id, &names));
	while (reader_left(&names) > 0) {
		KV_TRY(rdb_read_string(r, &r->second));
		KV_TRY(visit_field(&names, slice_buf(&r->second), visit, arg));
	}
	return ST_OK;
}

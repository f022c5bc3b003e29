/*
 * export.c - reads the lines of an export of etcd (backend/etcd_export.h). Pure.
 *
 * kvd --import-etcd takes over etcd's data from what "etcdctl -w json" has printed: a page of keys, or a lease, on
 * each line. A line is converted to protobuf first, so that the decoder of etcd's messages can read it. Other JSON,
 * and keys with impossible revisions, are refused.
 */
#include "messages.h"

Status
export_read_line(Slice text, Buf *memory, ExportLine *out)
{
	ExportLine header;

	buf_clear(memory);
	KV_TRY(pb_from_json(&pb_export_line, &text, memory));
	if (text.len > 0)
		return status_fail(ST_BAD_REQUEST, "more text follows the JSON object");
	KV_TRY(pb_decode(&pb_export_line, slice_buf(memory), out));
	KV_TRY(pb_decode(&pb_export_header, out->header, &header));
	out->revision = header.revision;
	if (out->header.data != NULL ? out->revision <= 0 : out->lease == 0)
		return status_fail(ST_BAD_REQUEST, "this is the output of neither \"etcdctl get -w json\" nor "
										   "\"etcdctl lease timetolive -w json\"");
	return ST_OK;
}

Status
export_next_key(ExportLine *page, KeyValue *out)
{
	Slice message;

	if (!pb_next(&page->kvs, &message))
		return ST_NOT_FOUND;
	KV_TRY(pb_decode(&pb_key_value, message, out));
	if (out->key.len == 0 || out->version <= 0 || out->create_revision <= 0 ||
		out->create_revision > out->mod_revision || out->mod_revision > page->revision)
		return status_fail(ST_BAD_REQUEST, "a key is empty, or has impossible revisions");
	return ST_OK;
}

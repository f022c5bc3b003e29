/*
 * etcd_export.h - what etcdctl prints with "-w json": pages of keys, and leases. kvd --import-etcd reads it.
 *
 * It is a way to bring the data of an etcd into kvd. The revisions are read, too, because kvd's versions have to
 * continue above them.
 *
 * Pure. Each line of an export is one JSON object.
 */
#ifndef BACKEND_ETCD_EXPORT_H
#define BACKEND_ETCD_EXPORT_H

#include "common/protobuf.h"

typedef struct KeyValue {
	Slice key, value;
	int64_t create_revision, mod_revision, version, lease;
} KeyValue;

typedef struct ExportLine {
	/* The fields of a page from "etcdctl get". In any other line, the header's data is NULL. */
	Slice header;
	int64_t revision, count;
	PbList kvs;
	/* The fields of a line from "etcdctl lease timetolive". The TTL is negative if the lease has expired. */
	int64_t lease, ttl, granted_ttl;
} ExportLine;

/* Parses one line of an export. *out points into `memory`. Returns BAD_REQUEST if it is neither a page nor a lease. */
KV_CHECK Status export_read_line(Slice text, Buf *memory, ExportLine *out);
/* Takes the next key of a page. Returns NOT_FOUND after the last one, and BAD_REQUEST if the key is malformed. */
KV_CHECK Status export_next_key(ExportLine *page, KeyValue *out);

#endif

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
	/* Of "etcdctl get". The header's data is NULL in any other line. */
	Slice header;
	int64_t revision, count;
	PbList kvs;
	/* Of "etcdctl lease timetolive". The TTL is negative if the lease has ended. */
	int64_t lease, ttl, granted_ttl;
} ExportLine;

/* *out points into `memory`. BAD_REQUEST: the line is neither a page nor a lease. */
KV_CHECK Status export_read_line(Slice text, Buf *memory, ExportLine *out);
/* NOT_FOUND after the page's last key. BAD_REQUEST. */
KV_CHECK Status export_next_key(ExportLine *page, KeyValue *out);

#endif

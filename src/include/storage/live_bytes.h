/*
 * live_bytes.h - about how many bytes of a range are neither old versions nor deleted. Any process, within a read.
 *
 * Dividing data among shards needs the sizes of ranges. The engine's quick estimate includes dead entries, and a busy
 * queue has little else. An exact count would read the whole range. So a bounded number of keys is scanned, which is
 * exact for a small range, and only the remainder is estimated.
 */
#ifndef STORAGE_LIVE_BYTES_H
#define STORAGE_LIVE_BYTES_H

#include "storage/kvstore.h"

/*
 * Adds the size of the live data in [start, end) to *bytes. It scans the last keys of the range, at most 256 live ones.
 * Only the rest is estimated, and old versions count there.
 */
KV_CHECK Status kvstore_live_bytes(Snapshot *s, Slice start, Slice end, uint64_t *bytes);

#endif

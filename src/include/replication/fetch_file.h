/*
 * fetch_file.h - one file of another node's snapshot into a file here.
 *
 * A replica that is far behind, or a backup, copies a consistent set of another node's table files, a *snapshot*. The
 * files may be large. So they come in pieces, and an interrupted copy continues at the end of the local file.
 */
#ifndef REPLICATION_FETCH_FILE_H
#define REPLICATION_FETCH_FILE_H

#include "replication/fetch_client.h"

/*
 * While the other node lets its clients go first, they may share the processors and the disk here. A process that wakes
 * up waits for what is running, and a sync for what is being written. So work is done in slices, with a nap after each.
 */
#define FETCH_SLICE 65536
#define FETCH_NAP_US 50

typedef struct FetchFile {
	const char *path;       /* here; what an earlier attempt has left there is gone on with */
	uint64_t number, bytes; /* of the snapshot that is open on the connection */
	/* After each piece: so many bytes have come. May use the connection; not OK ends it. */
	Status (*step)(void *arg, uint64_t bytes);
	void *arg;
	uint32_t *crc; /* out: CRC-32C of the whole file. NULL: not wanted */
	int *open;     /* out: the file, open and not synced: that is up to the caller. NULL: synced and closed */
} FetchFile;

/*
 * Written and synced (see `open`), not checked. The next piece is on its way while one is written. A file that could
 * not be written is removed: the page cache may have what the disk has not, and who goes on from its end would hear
 * that all is well. CLOSED: the other node has let go of the snapshot, or the connection is lost. IO_ERROR and
 * NO_SPACE are ours.
 */
KV_CHECK Status fetch_file(FetchClient *c, const FetchFile *f);
/*
 * The same at the link's full rate, for a caller that asks ahead. It has asked for the first missing piece, and `step`
 * asks for further ones: FETCH_CHUNK bytes each, from the end of what is here.
 */
KV_CHECK Status fetch_file_receive(FetchClient *c, const FetchFile *f);
/* Remove a file that could not be written or synced. Gives `st` back, with the path and the words that it has. */
Status fetch_file_drop(const char *path, Status st);

#endif

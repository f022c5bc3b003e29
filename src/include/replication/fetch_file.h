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
 * While the other node answers slowly, its clients may be using this machine's CPUs and disk, too. A process that wakes
 * up has to wait for running work, and a sync for pending writes. So the copy then writes slices of FETCH_SLICE bytes,
 * and sleeps for FETCH_NAP_US between them.
 */
#define FETCH_SLICE 65536
#define FETCH_NAP_US 50

typedef struct FetchFile {
	/* The local file. If an earlier attempt has left a part of it, the copy continues at its end. */
	const char *path;
	/* The number and the size of the file in the snapshot that is open on the connection. */
	uint64_t number, bytes;
	/*
	 * Is called after each piece has arrived, with the size of that piece. It may use the connection. An error ends the
	 * copy.
	 */
	Status (*step)(void *arg, uint64_t bytes);
	void *arg;
	/* Unless this is NULL, it receives the CRC-32C of the whole file. */
	uint32_t *crc;
	/* Unless this is NULL, it receives the open descriptor, and the caller has to sync and close the file. */
	int *open;
} FetchFile;

/*
 * Copies one file from the other node's snapshot, and syncs it unless f->open is set. The contents are not verified.
 * The next piece is requested before the current one is written.
 *
 * Returns CLOSED if the connection is lost or the other node has released the snapshot. IO_ERROR and NO_SPACE are local
 * failures. After those the file is removed, because the page cache may have bytes that the disk lacks, and a resumed
 * copy would not notice.
 */
KV_CHECK Status fetch_file(FetchClient *c, const FetchFile *f);
/*
 * Like fetch_file(), but at the link's full rate, for a caller that sends the requests itself. The caller has already
 * requested the first missing piece, and f->step requests further ones. Pieces have FETCH_CHUNK bytes, and begin at the
 * end of the local file.
 */
KV_CHECK Status fetch_file_receive(FetchClient *c, const FetchFile *f);
/* Removes a file that could not be written or synced. Returns `st`, and puts the path in front of status_detail(). */
Status fetch_file_drop(const char *path, Status st);

#endif

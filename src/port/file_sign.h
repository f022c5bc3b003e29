/*
 * file_sign.h - have files that settings name changed since they were read?
 *
 * A renewed TLS certificate should take effect without a restart, but loading it for each connection is expensive. A
 * file's *sign* is its device, inode, size and time of change, which one stat() gives. The files are loaded again when
 * a sign differs.
 */
#ifndef PORT_FILE_SIGN_H
#define PORT_FILE_SIGN_H

#include <stdint.h>
#include <string.h>
#include <sys/stat.h>

/*
 * The number of files whose changes are tracked: certificate, key and CAs. FileSigns has the name of each and its
 * stat() values, which are zero for a missing file.
 */
#define FILES_SIGNED 3
typedef struct FileSigns {
	char name[FILES_SIGNED][256];
	uint64_t dev_ino_size_time[FILES_SIGNED][5];
} FileSigns;

/*
 * Records the names of the files and their stat() values. If *out was zeroed, two results can be compared with
 * memcmp(). A name has at most 255 bytes, and is empty if there is no file.
 */
static inline void
file_signs(const char *const names[FILES_SIGNED], FileSigns *out)
{
	for (int i = 0; i < FILES_SIGNED; i++) {
		uint64_t *sign = out->dev_ino_size_time[i];
		struct stat st;

		memcpy(out->name[i], names[i], strlen(names[i]));
		if (names[i][0] == '\0' || stat(names[i], &st) != 0)
			continue;
		sign[0] = (uint64_t) st.st_dev;
		sign[1] = (uint64_t) st.st_ino;
		sign[2] = (uint64_t) st.st_size;
		sign[3] = (uint64_t) st.st_mtim.tv_sec;
		sign[4] = (uint64_t) st.st_mtim.tv_nsec;
	}
}

#endif

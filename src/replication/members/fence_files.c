/*
 * fence_files.c - the files of a promoted node and of a fenced one (replication/fence.h).
 *
 * After a standby replica is promoted to a new cluster, the old cluster must stop, or both would take writes. The
 * promoted node records the old cluster's id with a *notice*, the sentence with which it refuses that cluster's
 * members. A member that has stored the notice is *fenced*, and does not run. Both facts are files, so they outlast a
 * restart.
 */
#include "replication/fence.h"

#include <stdio.h>
#include <stdlib.h>

#include "common/timepoint.h"
#include "port/clock.h"
#include "port/fs.h"

#define FILE_MAX 65536
#define ID_TEXT 34

static void
id_text(const uint8_t cluster_id[16], char out[ID_TEXT])
{
	for (size_t i = 0; i < 16; i++)
		snprintf(out + 2 * i, ID_TEXT - 2 * i, "%02x ", cluster_id[i]);
}

static void
copy_line(const char *text, char notice[FENCE_NOTICE_SIZE])
{
	snprintf(notice, FENCE_NOTICE_SIZE, "%.*s", (int) strcspn(text, "\r\n"), text);
}

Status
fence_record_promotion(const uint8_t cluster_id[16], const char *name)
{
	char id[ID_TEXT], when[TIMEPOINT_TEXT], *earlier = NULL;
	Buf text = { 0 };
	size_t len;
	Status st = fs_read_file(FENCE_PROMOTED_FILE, FILE_MAX, &earlier, &len);

	if (st != ST_OK && st != ST_NOT_FOUND)
		return st;
	id_text(cluster_id, id);
	timepoint_text_utc(clock_wall_ms(), when);
	st = buf_printf(&text, "%sthe standby %s was promoted at %s\n%s", id, name, when,
					st == ST_OK ? earlier : "");
	if (st == ST_OK)
		st = fs_replace_file(FENCE_PROMOTED_FILE, text.data, text.len);
	free(earlier);
	buf_free(&text);
	return st;
}

Status
fence_find_promotion(const uint8_t cluster_id[16], char notice[FENCE_NOTICE_SIZE])
{
	char id[ID_TEXT], *text;
	const char *line;
	size_t len;

	KV_TRY(fs_read_file(FENCE_PROMOTED_FILE, FILE_MAX, &text, &len));
	id_text(cluster_id, id);
	line = strstr(text, id);
	copy_line(line != NULL ? line + strlen(id) : "", notice);
	free(text);
	return notice[0] != '\0' ? ST_OK : ST_NOT_FOUND;
}

Status
fence_write(const char *notice)
{
	char line[FENCE_NOTICE_SIZE + 1];

	snprintf(line, sizeof line, "%s\n", notice);
	return fs_replace_file(FENCE_FILE, line, strlen(line));
}

Status
fence_read(const char *file, char notice[FENCE_NOTICE_SIZE])
{
	char *text;
	size_t len;
	Status st = fs_read_file(file, FILE_MAX, &text, &len);

	notice[0] = '\0';
	if (st != ST_OK)
		return st == ST_NOT_FOUND ? ST_OK : st;
	copy_line(text[0] >= ' ' ? text : "an operator has made the file", notice);
	free(text);
	return ST_OK;
}

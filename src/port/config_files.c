/*
 * config_files.c - reading and writing the settings files.
 *
 * The postmaster reads at start, every process on SIGHUP; a backend writes kvd.auto.conf for CONFIG. No
 * locks: files are replaced by rename, so a reader sees one whole version.
 */
#define _POSIX_C_SOURCE 200809L
#include "port/config_files.h"

#include <stdio.h>
#include <stdlib.h>

#include "common/config_cluster.h"
#include "port/fs.h"

Status
config_read(const char *dir, const char *name, char path[FS_PATH_MAX], Slice *text)
{
	char *data = NULL;
	size_t len = 0;
	int n = snprintf(path, FS_PATH_MAX, "%s/%s", dir, name);
	Status s;

	*text = slice_of(NULL, 0);
	if (n >= FS_PATH_MAX)
		return status_fail(ST_OUT_OF_RANGE, "path \"%.100s...\" is longer than %d bytes", dir, FS_PATH_MAX - 1);
	/* The server writes the other files itself, and a stored value may have any bytes. */
	s = (strcmp(name, CONFIG_FILE) == 0 ? fs_read_text : fs_read_file)(path, CONFIG_FILE_MAX, &data, &len);
	if (s == ST_NOT_FOUND)
		return ST_OK;
	KV_TRY(s == ST_USAGE ? ST_BAD_SETTING : s);
	*text = slice_of(data, len);
	return ST_OK;
}

static Status
load_cluster_values(const char *dir)
{
	char path[FS_PATH_MAX];
	Slice values;
	Status s;

	KV_TRY(config_read(dir, CONFIG_CLUSTER_FILE, path, &values));
	s = config_cluster_follow(values);
	free((void *) values.data);
	return s;
}

Status
config_load(const char *dir, bool reload, int *restart_needed)
{
	char path[FS_PATH_MAX];
	Slice conf, auto_conf;
	Status s;

	KV_TRY(load_cluster_values(dir));
	KV_TRY(config_read(dir, CONFIG_FILE, path, &conf));
	s = config_read(dir, CONFIG_AUTO_FILE, path, &auto_conf);
	if (s == ST_OK)
		s = config_apply(conf, auto_conf, reload, restart_needed);
	free((void *) conf.data);
	free((void *) auto_conf.data);
	return s;
}

static Status
rewrite(const char *dir, const char *file, const char *name, const char *value)
{
	char path[FS_PATH_MAX];
	Slice old;
	Buf text = { 0 };
	Status s;

	KV_TRY(config_read(dir, file, path, &old));
	s = strcmp(file, CONFIG_FILE) == 0 ? config_conf_text(old, name, value, &text)
	                                   : config_auto_text(old, name, value, &text);
	if (s == ST_OK)
		s = fs_replace_file(path, text.data, text.len);
	buf_free(&text);
	free((void *) old.data);
	return s;
}

Status
config_write_auto(const char *dir, const char *name, const char *value)
{
	return rewrite(dir, CONFIG_AUTO_FILE, name, value);
}

Status
config_write_conf(const char *dir, const char *name, const char *value)
{
	return rewrite(dir, CONFIG_FILE, name, value);
}

Status
config_write_sample_file(const char *dir)
{
	char path[FS_PATH_MAX];
	char *text = NULL;
	size_t len = 0;
	FILE *out;
	Status s;
	int fd;

	if (snprintf(path, sizeof path, "%s/%s", dir, CONFIG_FILE) >= FS_PATH_MAX)
		return status_fail(ST_OUT_OF_RANGE, "path \"%.100s...\" is longer than %d bytes", dir, FS_PATH_MAX - 1);
	s = fs_open(path, FS_READ, &fd);
	if (s != ST_NOT_FOUND)
		return s == ST_OK ? fs_close(fd) : s;
	s = ST_OK;
	out = open_memstream(&text, &len);
	if (out == NULL)
		return status_fail_errno(ST_OUT_OF_MEMORY, "cannot make %s", path);
	config_write_sample(out);
	if (fclose(out) != 0)
		s = status_fail_errno(ST_OUT_OF_MEMORY, "cannot make %s", path);
	if (s == ST_OK)
		s = fs_replace_file(path, text, len);
	free(text);
	return s;
}

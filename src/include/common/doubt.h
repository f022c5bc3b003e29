/*
 * doubt.h - arguments and settings that are valid, but were probably meant differently.
 *
 * For example, a time of "30" means milliseconds, and the prefix "user:*" has a literal star. Refusing them would
 * break the scripts that mean just that.
 *
 * Each function returns true if it has written a warning to `out`. The value keeps its meaning. `name` is that of the
 * option or setting.
 */
#ifndef COMMON_DOUBT_H
#define COMMON_DOUBT_H

#include "common/bytes.h"

#define DOUBT_TEXT 320

/* A small number lacks its unit. rules: those of duration_parse(). */
bool doubt_duration(const char *name, const char *text, unsigned rules, char out[DOUBT_TEXT]);
bool doubt_size(const char *name, const char *text, char out[DOUBT_TEXT]);
/* A number that is read as a version looks like a time. */
bool doubt_version(const char *name, uint64_t version, uint64_t now_ms, char out[DOUBT_TEXT]);
/* A prefix is written as a pattern. `after` follows it in its word, as the "=rw" of a permission does. */
bool doubt_prefix(Slice prefix, const char *after, char out[DOUBT_TEXT]);
/* Whichever of these fits the type of the setting (config_value.c). */
bool doubt_setting(const char *name, const char *text, char out[DOUBT_TEXT]);

#endif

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

/*
 * These two write a warning to `out`, and return true, if `text` is a number whose unit was probably forgotten. `rules`
 * are those of duration_parse().
 */
bool doubt_duration(const char *name, const char *text, unsigned rules, char out[DOUBT_TEXT]);
bool doubt_size(const char *name, const char *text, char out[DOUBT_TEXT]);
/* Writes a warning to `out`, and returns true, if a number that is read as a version was probably meant as a time. */
bool doubt_version(const char *name, uint64_t version, uint64_t now_ms, char out[DOUBT_TEXT]);
/*
 * Writes a warning to `out`, and returns true, if a prefix contains a star, which is no wildcard there. `after` is the
 * text that followed the prefix in the argument, such as the "=rw" of a permission.
 */
bool doubt_prefix(Slice prefix, const char *after, char out[DOUBT_TEXT]);
/*
 * Writes a warning to `out`, and returns true, if the value `text` of the setting `name` probably lacks a unit, or has
 * a star in a prefix (config_value.c).
 */
bool doubt_setting(const char *name, const char *text, char out[DOUBT_TEXT]);

#endif

/*
 * size.h - numbers of bytes as people write them, for settings, options and CONFIG SET.
 *
 * The server and kvctl share this parser, so that a size means the same to both. As in Redis, "2GB" counts in powers of
 * 1024, and "2G" in powers of 1000.
 */
#ifndef COMMON_SIZE_H
#define COMMON_SIZE_H

#include "common/bytes.h"

#define SIZE_UNITS "B, kB, MB, GB, TB"

/*
 * Parses a size such as "4096", "2gb", "512 MB", "1.5GiB" or "2G". A fraction of a byte is rounded up. Returns USAGE if
 * the text is no size, and VALUE_TOO_LARGE if the size is above INT64_MAX.
 */
KV_CHECK Status size_parse(Slice text, uint64_t *bytes);
/*
 * The same for what a person has written. It also refuses a bare number below 1 MB, other than 0: "512" is more often
 * meant as megabytes than as bytes.
 */
KV_CHECK Status size_parse_typed(Slice text, uint64_t *bytes);

#endif

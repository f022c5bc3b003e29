/*
 * config_units.h - settings need units, but stored settings may lack them.
 *
 * A bare 3600 is 3.6 seconds, and people mostly mean an hour. So it is refused. Programs of 0.7 have stored such
 * numbers, though, and these have to keep their meaning.
 */
#ifndef COMMON_CONFIG_UNITS_H
#define COMMON_CONFIG_UNITS_H

#include "common/config.h"

/* kvctl setup began a node's kvd.conf so as long as it wrote bare numbers there. */
#define CONFIG_BARE_HEADING "# kvctl setup has written this file"

/* Returns BAD_SETTING if `value` is a duration or a small size that lacks its unit. It checks nothing else. */
KV_CHECK Status config_check_unit(const char *name, const char *value);
/* Returns `out` with ms or B appended if config_check_unit() refuses the value, and otherwise `value`. */
const char *config_with_unit(const char *name, const char *value, char out[CONFIG_TEXT_MAX]);

#endif

/*
 * elog_journal.h - systemd's journal takes the priority of a line from a prefix such as "<3>". elog() adds it.
 *
 * Without the prefix, an error would look like any other line there. Some messages are printed directly and not
 * through elog(), the server's logging function, so they get their prefix here.
 */
#ifndef COMMON_ELOG_JOURNAL_H
#define COMMON_ELOG_JOURNAL_H

#include "common/elog.h"

/*
 * Returns the priority prefix, such as "<3>", for a line on standard error, or "" if that does not go to systemd's
 * journal.
 */
const char *elog_journal_prefix(LogLevel level);

#endif

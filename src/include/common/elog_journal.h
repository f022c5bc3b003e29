/*
 * elog_journal.h - systemd's journal takes the priority of a line from a prefix such as "<3>". elog() adds it.
 */
#ifndef COMMON_ELOG_JOURNAL_H
#define COMMON_ELOG_JOURNAL_H

#include "common/elog.h"

/* For other lines on standard error: that prefix, or "" if they do not go to the journal. */
const char *elog_journal_prefix(LogLevel level);

#endif

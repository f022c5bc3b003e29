/*
 * csv_cell.h - any bytes as a CSV cell that a spreadsheet does not compute, and back (doc/kvctl.md).
 *
 * Keys and values may be binary, or may begin with "=", which a spreadsheet would run as a formula. So binary data is
 * written as base64, and such text gets an apostrophe. Reading undoes both, so a dump loads unchanged.
 */
#ifndef COMMON_CSV_CELL_H
#define COMMON_CSV_CELL_H

#include "common/bytes.h"

/* Appends `bytes` as one CSV cell, escaped and in quotes where that is needed. */
KV_CHECK Status csv_write_cell(Buf *out, Slice bytes);
/* Appends `bytes` as a cell {"base64":"..."}, whatever they are. */
KV_CHECK Status csv_write_base64(Buf *out, Slice bytes);
/*
 * Decodes a CSV cell, which is given without its quotes. *out points into the cell or into `memory`. Returns USAGE if
 * its base64 is damaged.
 */
KV_CHECK Status csv_read_cell(Slice cell, Buf *memory, Slice *out);

#endif

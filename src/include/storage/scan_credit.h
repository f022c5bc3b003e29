/*
 * scan_credit.h - a budget for a scan that stands in for several point reads.
 *
 * One scan over neighbouring keys is cheaper than a lookup for each, unless it has to step over many deleted keys and
 * old versions. With a budget the scan stops then, and the caller can return to lookups.
 */
#ifndef STORAGE_SCAN_CREDIT_H
#define STORAGE_SCAN_CREDIT_H

#include "storage/kvstore.h"

/*
 * From now on, a forward scan takes 1 from *credit for each dead key or old version that it passes, and 8 for a seek.
 * kvstore_scan_next() returns BUSY while *credit is negative. The caller may add to it.
 */
void kvstore_scan_on_credit(Scan *sc, int64_t *credit);

#endif

/*
 * scan_credit.h - a scan that is only an alternative to point reads ends when it no longer pays.
 */
#ifndef STORAGE_SCAN_CREDIT_H
#define STORAGE_SCAN_CREDIT_H

#include "storage/kvstore.h"

/*
 * From now on, a forward scan takes 1 from *credit for each dead key or old version that it passes, and 8 for a seek.
 * kvstore_scan_next() says BUSY while *credit is negative. The caller may add to it.
 */
void kvstore_scan_on_credit(Scan *sc, int64_t *credit);

#endif

/*
 * resp_key_count.h - how many keys a database has, for DBSIZE and INFO.
 *
 * No counter follows the writes, because each SET would need a read, and expiry writes nothing. So the keys are walked.
 * For a large database, INFO gets a count that was made in the background.
 */
#ifndef BACKEND_RESP_KEY_COUNT_H
#define BACKEND_RESP_KEY_COUNT_H

#include "backend/key_count.h"
#include "resp_client.h"

/*
 * Counts the keys of a database for INFO, in the open read. Beyond some millions of keys, the result is the background
 * count of backend/key_count.h, and another read may be open afterwards. The numbers about TTLs are filled in only with
 * with_ttls.
 */
KV_CHECK Status resp_count_keys(RespClient *k, int database, bool with_ttls, KeyCount *out);
/* Counts all keys of a database in the open read. Returns BAD_REQUEST, with advice, if the deadline comes first. */
KV_CHECK Status resp_count_all_keys(RespClient *k, int database, uint64_t *keys);

#endif

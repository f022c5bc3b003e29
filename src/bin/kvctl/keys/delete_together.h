/*
 * delete_together.h - deletes the keys of one `del` in one request, so that restore --before undoes it as a whole.
 */
#ifndef KVCTL_DELETE_TOGETHER_H
#define KVCTL_DELETE_TOGETHER_H

#include "kvctl.h"

/*
 * Deletes those of the n keys that exist, and sets *deleted to their number. `o` has the condition KV_IF_PRESENT.
 * Returns DECLINED, and has deleted nothing, if one request cannot do it. The caller then deletes key by key, which
 * gets as far as it can, and names the key that is refused.
 */
KV_CHECK Status delete_together(kv_client *client, const kv_bytes *keys, size_t n, const kv_write_options *o,
								uint64_t *deleted);

#endif

/*
 * damage.h - what a running node does when applying its log needs a damaged block (rule A11).
 */
#ifndef STORAGE_DAMAGE_H
#define STORAGE_DAMAGE_H

#include <stdbool.h>

/*
 * From now on, such a block does not end the process. A single node leaves the write out, and a member of a cluster is
 * stuck. The server calls this before it replays its log. A restore does not, because it has to be complete or fail.
 */
void kvstore_bear_damage(void);
/* Has this node met a damaged block since its start? */
bool kvstore_knows_damage(void);
/* Is this member *stuck*, so that it applies no more log until it is repaired or starts again? */
bool kvstore_is_stuck(void);

#endif

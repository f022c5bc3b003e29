/*
 * upgrade.c - when the cluster's feature level rises (rule C10).
 *
 * During a rolling upgrade, an old server would stop at a log record that it does not know. The *feature level* says
 * which records may be written (storage/level.h). It never falls, so raising it ends the way back to the old release.
 *
 * Consensus worker only. All members must be connected and know the new level. If one of them has the setting
 * feature_level = hold, the level also waits for kvctl cluster upgrade. But it rises to LEVEL_OLDEST at once, because
 * this node writes the records of that level in any case.
 */
#include "common/config.h"
#include "common/elog.h"
#include "consensus_internal.h"
#include "storage/level.h"

typedef struct Survey {
	/* The newest feature level that all members know, or 0 if a member is not connected. */
	uint32_t known;
	/* A member that knows no level above `known`, or NULL if all know the same levels as this node. */
	const Member *oldest;
	bool held;
} Survey;

static Survey
survey_members(void)
{
	const Membership *m = &cons.current.members;
	Survey s = { .known = LEVEL_NEWEST };

	for (int i = 0; i < m->n; i++) {
		NodeRelease release = peers_release(m->node[i].incarnation);

		s.held = s.held || release.holds;
		if (release.level < s.known) {
			s.known = release.level;
			s.oldest = &m->node[i];
		}
	}
	return s;
}

uint32_t
upgrade_level_due(void)
{
	Survey s = survey_members();
	uint32_t least = cons.current.members.level > LEVEL_OLDEST ? cons.current.members.level : LEVEL_OLDEST;

	return !s.held && s.known > least ? s.known : least;
}

Status
upgrade_level_confirmed(uint32_t *level)
{
	Survey s = survey_members();
	uint32_t present = cons.current.members.level;

	*level = s.known > present ? s.known : present;
	if (*level > present || present == LEVEL_NEWEST || s.oldest == NULL)
		return ST_OK;
	if (s.known == 0)
		return status_fail(ST_BAD_REQUEST,
						   "the feature level stays %u: %s is not connected. Start it, or remove it",
						   (unsigned) present, s.oldest->name);
	return status_fail(ST_BAD_REQUEST,
					   "the feature level stays %u: %s runs an older release. Upgrade it first",
					   (unsigned) present, s.oldest->name);
}

void
upgrade_say_held(void)
{
	if (config.feature_level == FEATURE_LEVEL_HOLD && upgrade_level_due() < LEVEL_NEWEST)
		elog(LOG_LEVEL_LOG,
			 "feature_level = hold keeps the feature level at %u, so the older release can still open this "
			 "directory. To raise it to %d: kvctl cluster upgrade",
			 (unsigned) upgrade_level_due(), LEVEL_NEWEST);
}

/*
 * findings.h - the problems and warnings of this node that an operator should know of.
 *
 * The checks are those of common/checklist.h, which kvctl doctor uses too, and of map_findings() for the map of
 * shards. A backend runs them on this node's state, while no read is open.
 */
#ifndef BACKEND_FINDINGS_H
#define BACKEND_FINDINGS_H

#include "common/checklist.h"

#define FINDINGS_MAX 48 /* more than all rules together can report */

typedef struct NodeFindings {
	ChecklistFinding item[FINDINGS_MAX];
	int n;
	const char *first_problem; /* its text, or NULL */
} NodeFindings;

KV_CHECK Status op_findings(NodeFindings *out);

#endif

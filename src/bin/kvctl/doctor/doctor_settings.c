/*
 * doctor_settings.c - settings and releases that differ between nodes, and settings that wait for a restart.
 *
 * Settings are not replicated, so a node that was added or restored may silently lack a value that the others have.
 * kvctl doctor therefore compares each node with the value that most nodes have. Sizes that follow from the machine,
 * and defaults that differ between releases, do not count as differences.
 */
#include "common/release.h"
#include "terminal/answer_table.h"
#include "doctor.h"

Status
doctor_read_settings(DoctorNode *node, Config *out)
{
	enum { NAME, VALUE, UNIT, SOURCE, RESTART, FIELDS };
	/* This answer has no heading line. */
	Table t = { .names = FIELDS, .next = node->text.data };

	while (t.next != NULL && table_next(&t)) {
		DoctorSetting s = { .name = t.cell[NAME],
							.value = t.cell[VALUE],
							.source = t.cell[SOURCE],
							.pending = strcmp(t.cell[RESTART], "pending") == 0,
							.needs_restart = strcmp(t.cell[RESTART], "no") != 0 };

		/* A failure is ignored, because another release may have other settings. */
		(void) !config_assign(s.name, s.value, out);
		KV_TRY(buf_append(&node->settings.buf, &s, sizeof s));
	}
	return ST_OK;
}

/* Returns the node's setting with index i, or NULL after the last one. */
static const DoctorSetting *
setting_at(const DoctorNode *node, size_t i)
{
	const DoctorSetting *all = node->settings.items;

	return i < ARRAY_COUNT(node->settings) ? &all[i] : NULL;
}

static bool
is_from(const DoctorSetting *s, ConfigSource source)
{
	return strcmp(s->source, config_source_name(source)) == 0;
}

static bool
is_derived(const DoctorSetting *s)
{
	return is_from(s, SOURCE_MEMORY) || is_from(s, SOURCE_VOLUME) || is_from(s, SOURCE_SMALL);
}

/*
 * Returns the node's setting of this name, or NULL. A size that is derived from the machine or from another setting
 * counts as absent, so that one difference gives one finding.
 */
static const DoctorSetting *
find_setting(const DoctorNode *node, const char *name)
{
	const DoctorSetting *s;

	for (size_t i = 0; (s = setting_at(node, i)) != NULL; i++)
		if (strcmp(s->name, name) == 0)
			return is_derived(s) ? NULL : s;
	return NULL;
}

/* Returns true if two nodes have the same value, or both have the default, which may differ between releases. */
static bool
agree(const DoctorSetting *a, const DoctorSetting *b)
{
	return b != NULL &&
		   (strcmp(a->value, b->value) == 0 || (is_from(a, SOURCE_DEFAULT) && is_from(b, SOURCE_DEFAULT)));
}

/*
 * Returns the value of a setting that most nodes have, or NULL if none has it. *owner gets the first node with that
 * value. In a tie, a value that an operator has chosen wins, because a node that was added or restored later has the
 * default.
 */
static const DoctorSetting *
most_common(const Doctor *d, const char *name, const DoctorNode **owner)
{
	const DoctorSetting *best = NULL;
	int most = 0;

	for (const DoctorNode *a = d->nodes; a != NULL && 2 * most <= d->node_count; a = a->next) {
		const DoctorSetting *s = find_setting(a, name);
		int n = 0;

		for (const DoctorNode *b = a; s != NULL && b != NULL; b = b->next)
			n += agree(s, find_setting(b, name));
		if (n > most ||
			(n == most && n > 0 && is_from(best, SOURCE_DEFAULT) && !is_from(s, SOURCE_DEFAULT))) {
			most = n;
			best = s;
			*owner = a;
		}
	}
	return best;
}

/*
 * Writes the fix that gives the node `value`. If its own value comes from kvctl config set, the fix also offers to give
 * that to all nodes, because after a recovery the new nodes outnumber the only one that has it.
 */
static void
advise_value(DoctorFinding *f, const DoctorNode *node, const DoctorSetting *s, const char *value)
{
	/* The line has to be safe to paste. */
	if (strchr(value, '\'') != NULL)
		value = "VALUE";
	if (is_from(s, SOURCE_ENV) || is_from(s, SOURCE_COMMAND_LINE))
		snprintf(f->fix, sizeof f->fix, "sudo systemctl edit kvd  # %s comes from its %s", s->name,
				 s->source);
	else if (config_is_guard(s->name))
		snprintf(f->fix, sizeof f->fix, CHECKLIST_EDIT_CONF "%s = '%s'", s->name, value);
	else if (is_from(s, SOURCE_AUTO_FILE))
		snprintf(f->fix, sizeof f->fix,
				 "kvctl -h %s config set %s '%s'  # %sor give all nodes its value, with --all", node->address,
				 s->name, value, s->needs_restart ? "then restart it; " : "");
	else
		snprintf(f->fix, sizeof f->fix, "kvctl -h %s config set %s '%s'%s", node->address, s->name, value,
				 s->needs_restart ? "  # then restart it" : "");
}

static void
check_setting(Doctor *d, const DoctorNode *node, const DoctorSetting *s)
{
	DoctorFinding f = { .severity = SEVERITY_WARNING,
						.check = "settings",
						.fix = "sudo systemctl restart kvd  # one node at a time" };
	const DoctorNode *owner = node;
	const DoctorSetting *usual = config_may_differ(s->name) ? NULL : most_common(d, s->name, &owner);

	if (s->pending) {
		snprintf(f.text, sizeof f.text, "changed settings wait for a restart");
	} else if (usual != NULL && !is_derived(s) && !agree(s, usual)) {
		snprintf(f.text, sizeof f.text, "%s is '%s', but '%s' on %s", s->name, s->value, usual->value,
				 owner->name);
		advise_value(&f, node, s, usual->value);
	} else {
		return;
	}
	if (node->lacks_service)
		checklist_avoid_systemctl(f.fix, sizeof f.fix);
	doctor_add(d, node->name, &f);
}

void
doctor_compare_nodes(Doctor *d)
{
	DoctorFinding f = { .severity = SEVERITY_WARNING, .check = "settings", .fix = CHECKLIST_UPGRADE };
	const DoctorNode *newest = d->nodes;
	const DoctorSetting *s;

	for (const DoctorNode *node = d->nodes; node != NULL; node = node->next)
		if (release_is_older(slice_str(newest->version), slice_str(node->version)))
			newest = node;
	for (const DoctorNode *node = d->nodes; node != NULL; node = node->next) {
		for (size_t i = 0; (s = setting_at(node, i)) != NULL; i++)
			check_setting(d, node, s);
		snprintf(f.text, sizeof f.text, "the release is %s, but %s on %s", node->version, newest->version,
				 newest->name);
		if (strcmp(node->version, newest->version) != 0)
			doctor_add(d, node->name, &f);
	}
}

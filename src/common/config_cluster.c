/*
 * config_cluster.c - this process's copy of the cluster's values, and which settings may have one.
 *
 * Runs in every process, without locks.
 */
#include "common/config_cluster.h"

#include <string.h>

#include "config_internal.h"

static uint8_t followed[CONFIG_CLUSTER_MAX];
static size_t followed_len;

Status
config_cluster_follow(Slice values)
{
	if (values.len > sizeof followed)
		return status_fail(ST_BAD_SETTING, "the cluster's settings have more than %zu bytes",
						   sizeof followed);
	if (values.len > 0)
		memcpy(followed, values.data, values.len);
	followed_len = values.len;
	return ST_OK;
}

Slice
config_cluster_values(void)
{
	return slice_of(followed, followed_len);
}

bool
config_cluster_has(const char *name)
{
	char value[CONFIG_TEXT_MAX];
	bool has;

	return config_text_find(config_cluster_values(), name, value, &has) == ST_OK && has;
}

Status
config_check_shared(const char *name)
{
	if (config_find(name) < 0)
		return status_fail(ST_BAD_SETTING, "unknown setting \"%s\"%s", name, config_advice(slice_str(name)));
	if (config_is_guard(name))
		return status_fail(
			ST_BAD_SETTING,
			"%s protects each node from clients, so they cannot change it: edit each kvd.conf, then "
			"kvctl config reload --all",
			name);
	if (config_may_differ(name))
		return status_fail(ST_BAD_SETTING, "each node has its own %s: set it there", name);
	return ST_OK;
}

bool
config_same(const char *name, const Config *a, const Config *b)
{
	return config_value_equal(&config_table[config_find(name)], a, b);
}

Status
config_cluster_change(Slice values, const char *name, const char *value, Buf *out)
{
	return config_change_text(values, "the cluster's settings", name, value, out);
}

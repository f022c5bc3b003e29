/*
 * directive_settings.c - passes directives on to the settings of kvd that they stand for.
 *
 * A *directive* is a line of redis.conf. Some map to a setting of kvd, as timeout does to idle_timeout. At each start
 * kvd-redis-server, the *launcher*, writes these to kvd.auto.conf in the data directory (the *store*), where CONFIG
 * SET can still change them. As in Redis, redis.conf normally wins again at the next start.
 *
 * A few settings, such as log_level, are *shared* with the operator: a value from kvctl or kvd.conf wins, because the
 * directive is often only a line of Redis' sample file. To tell the operator's value from its own, the launcher
 * records the latter in a small file, a *marker*.
 */
#include "directive.h"
#include "port/config_files.h"

static Status
update_marker(const char *store, const Directive *d)
{
	if (!d->setting_is_shared)
		return ST_OK;
	return d->value->origin != NULL ? marker_write(store, d->setting, d->value->text)
									: marker_remove(store, d->setting);
}

/*
 * Sets *value to the value of `setting` in a configuration file, or to NULL if the file has none. A faulty line hides
 * the later ones, but the server then reports it and does not start.
 */
static Status
value_in(const char *store, const char *file, const char *setting, const char **value)
{
	char found[CONFIG_TEXT_MAX];
	const char *text;
	bool has;

	KV_TRY(read_settings_text(store, file, &text));
	*value =
		config_text_find(slice_str(text), setting, found, &has) == ST_OK && has ? text_of("%s", found) : NULL;
	return ST_OK;
}

/*
 * Sets *is_own if the launcher may write or remove the directive's setting, and clears it if the operator's value wins.
 */
static Status
claim_at_start(const char *store, const Directive *d, bool *is_own)
{
	const char *recorded, *saved, *written;

	*is_own = true;
	KV_TRY(value_in(store, CONFIG_AUTO_FILE, d->setting, &saved));
	if (!d->setting_is_shared) {
		if (saved != NULL && (d->value->origin == NULL || strcmp(saved, d->value->text) != 0))
			log_line(
				"%s = %s no longer applies, because the directives decide at each start. To keep it, set the "
				"directive %.*s",
				d->setting, saved, (int) strcspn(d->names, "|"), d->names);
		return ST_OK;
	}
	KV_TRY(marker_read(store, d->setting, &recorded));
	KV_TRY(value_in(store, CONFIG_FILE, d->setting, &written));
	*is_own = saved != NULL ? strcmp(saved, recorded) == 0 : written == NULL;
	if (*is_own)
		return update_marker(store, d);
	if (d->value->origin != NULL)
		log_line("%s is overridden by %s = %s in %s", d->value->origin, d->setting,
				 saved != NULL ? saved : written, saved != NULL ? CONFIG_AUTO_FILE : CONFIG_FILE);
	return marker_remove(store, d->setting);
}

Status
directives_update_settings(const char *store, Buf *auto_conf)
{
	Status st = ST_OK;

	for (const Directive *d = directives; st == ST_OK && d->names != NULL; d++) {
		Buf updated = { 0 };
		bool is_own = false;

		if (d->setting != NULL)
			KV_TRY(claim_at_start(store, d, &is_own));
		if (!is_own)
			continue;
		st = config_auto_text(slice_buf(auto_conf), d->setting,
							  d->value->origin != NULL ? d->value->text : NULL, &updated);
		buf_free(auto_conf);
		*auto_conf = updated;
	}
	return st;
}

Status
directives_send_settings(const char *store, kv_client *c, const Options *before)
{
	for (const Directive *d = directives; d->names != NULL; d++) {
		const Value *earlier;

		if (d->setting == NULL)
			continue;
		earlier =
			(const Value *) (const void *) ((const char *) before + ((char *) d->value - (char *) &options));
		if (earlier->text == d->value->text)
			continue;
		KV_TRY(update_marker(store, d));
		KV_TRY((Status) (d->value->origin != NULL ? kv_config_set(c, d->setting, d->value->text, NULL)
												  : kv_config_reset(c, d->setting, NULL)));
	}
	return ST_OK;
}

void
directives_withdraw_log_level(const char *store)
{
	static const char setting[] = "log_level";
	const char *recorded = "", *saved = NULL;
	Status st = marker_read(store, setting, &recorded);

	if (st == ST_OK)
		st = value_in(store, CONFIG_AUTO_FILE, setting, &saved);
	if (st == ST_OK && saved != NULL && strcmp(saved, recorded) == 0)
		st = config_write_auto(store, setting, NULL);
	if (st == ST_OK)
		st = marker_remove(store, setting);
	if (st != ST_OK)
		log_line("%s", status_detail());
}

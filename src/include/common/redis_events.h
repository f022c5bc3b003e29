/*
 * redis_events.h - the letters of Redis' notify-keyspace-events as a value of the setting notify_keyspace_events.
 *
 * Redis chooses the classes of change events by letters, such as "Kx". kvd's setting has words, such as
 * "keyspace,expired". Configurations and programs that were written for Redis use the letters, so they are translated.
 */
#ifndef COMMON_REDIS_EVENTS_H
#define COMMON_REDIS_EVENTS_H

#include <stdio.h>
#include <string.h>

#define REDIS_EVENT_LETTERS "KEg$lshzxetdnmAoc"
/* The letters of notify-keyspace-events for which kvd sends no events. */
#define REDIS_EVENTS_UNSENT "moc"
#define REDIS_EVENTS_TEXT 128

/*
 * Translates letters of Redis' notify-keyspace-events into kvd's comma-separated words. Letters without a word are left
 * out.
 */
static inline void
redis_events_words(const char *given, char out[REDIS_EVENTS_TEXT])
{
	static const char *const classes[] = { "keyspace", "keyevent", "generic", "string",  "list",
										   "set",      "hash",     "zset",    "expired", "evicted",
										   "stream",   "module",   "new",     "keymiss" };
	const char *implied = strchr(given, 'A') != NULL ? "g$lshzxetd" : "";
	size_t len = 0;

	out[0] = '\0';
	for (size_t i = 0; i < sizeof classes / sizeof *classes; i++)
		if (strchr(given, REDIS_EVENT_LETTERS[i]) != NULL || strchr(implied, REDIS_EVENT_LETTERS[i]) != NULL)
			len +=
				(size_t) snprintf(out + len, REDIS_EVENTS_TEXT - len, "%s%s", len > 0 ? "," : "", classes[i]);
}

#endif

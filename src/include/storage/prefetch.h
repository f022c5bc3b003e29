/*
 * prefetch.h - reads the blocks of many keys at the same time, so that the lookups that follow do not wait one by one.
 *
 * A loop over keys asks before each lookup whether a prefetch is due, which costs nothing while the data is in memory:
 *
 *     if (prefetch_is_due()) {
 *         Prefetch p = { 0 };
 *
 *         for (size_t j = i; j < n && prefetch_add(&p, key[j], false); j++)
 *             ;
 *         kvstore_prefetch(&p, snapshot.at);
 *     }
 *
 * The first cold key after those makes the next prefetch due. A prefetch changes no result. It reports no failure,
 * because the lookup meets the same one.
 */
#ifndef STORAGE_PREFETCH_H
#define STORAGE_PREFETCH_H

#include "common/process_local.h"
#include "storage/kvstore.h"

#define PREFETCH_KEYS 256

typedef struct Prefetch {
	Buf keys;
	/* The fields and members that forecast_add_field() has added. */
	Buf fields;
	int n;
} Prefetch;

/* Returns true if a prefetch pays, because a read of this process has waited for the disk since the last one. */
bool prefetch_is_due(void);
/*
 * Adds a copy of an internal key to the prefetch. Pass `with_value` if kvstore_get() will follow, and not only
 * kvstore_peek(). Returns false if `p` takes no further keys.
 */
bool prefetch_add(Prefetch *p, Slice key, bool with_value);
/* Adds the key at which a scan will begin. Returns false if `p` takes no further keys. */
bool prefetch_add_seek(Prefetch *p, Slice start);
/* Adds all keys that applying these encoded operations will read. Returns false if `p` takes no further keys. */
bool prefetch_add_ops(Prefetch *p, Slice ops);
/*
 * Loads the filters, index blocks and data for the keys of `p`, as of the snapshot `at`, and empties `p`. Entries of
 * earlier lookups stay valid. REQUIRES a read or a pin.
 */
void kvstore_prefetch(Prefetch *p, Lsn at);

/*
 * A forecast prefetches keys for code whose lookups are far from its list of keys. Between forecast_begin() and
 * forecast_end(), kvstore_get() and kvstore_peek() prefetch its next items when that is due. Forecasts nest.
 *
 * A ForecastItem adds the key of item i to `p`, if the item has one. It is called once for each i, in order, and
 * returns false if no item is left.
 */
typedef bool (*ForecastItem)(void *arg, size_t i, Prefetch *p);
typedef struct Forecast {
	/* The function that adds the next item, or NULL after the last item. */
	ForecastItem item;
	void *arg;
	size_t next;
	struct Forecast *outer;
} Forecast;

/* The innermost forecast of this process, or NULL. */
extern PROCESS_LOCAL Forecast *forecasts;

void forecast_begin(Forecast *f, ForecastItem item, void *arg);
/* Ends the forecast, and returns `st` unchanged. */
KV_CHECK Status forecast_end(const Forecast *f, Status st);
/*
 * Also prefetches this field or member if `key` is a large collection. A ForecastItem calls this after adding the key.
 */
void forecast_add_field(Prefetch *p, Slice key, Slice field);
void forecast_prefetch(Lsn at);

/* Returns for how many ms apply has been behind since it waited for the disk, or 0 if it has caught up. */
uint64_t kvstore_apply_cold_ms(void);

#endif

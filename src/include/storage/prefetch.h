/*
 * prefetch.h - reads the blocks of many keys at the same time, so that the lookups that follow do not wait in turn.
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
	Buf fields; /* forecast_add_field() */
	int n;
} Prefetch;

/* Has a read of this process waited for the disk since its last prefetch? */
bool prefetch_is_due(void);
/* Copies an internal key. with_value: for kvstore_get(), not only kvstore_peek(). False: p takes no further keys. */
bool prefetch_add(Prefetch *p, Slice key, bool with_value);
/* The same for the place where a scan will begin. */
bool prefetch_add_seek(Prefetch *p, Slice start);
/* The same for all keys that applying these encoded operations will read. */
bool prefetch_add_ops(Prefetch *p, Slice ops);
/*
 * REQUIRES a read or a pin. Brings filters, index blocks and data of the versions below `at` into memory, and empties
 * p. Entries of earlier lookups stay valid.
 */
void kvstore_prefetch(Prefetch *p, Lsn at);

/*
 * A forecast does the same for code whose lookups are far from its list of keys. Between forecast_begin() and
 * forecast_end(), kvstore_get() and kvstore_peek() prefetch its next items when that is due. Forecasts nest.
 *
 * ForecastItem adds the key of item i, if that has one. It is called once for each i, in order. False: no item is left.
 */
typedef bool (*ForecastItem)(void *arg, size_t i, Prefetch *p);
typedef struct Forecast {
	ForecastItem item; /* NULL after the last one */
	void *arg;
	size_t next;
	struct Forecast *outer;
} Forecast;

extern PROCESS_LOCAL Forecast *forecasts; /* the innermost one */

void forecast_begin(Forecast *f, ForecastItem item, void *arg);
/* Returns st. */
KV_CHECK Status forecast_end(const Forecast *f, Status st);
/* For a ForecastItem that has added this key: if it is a large collection, this field or member will be read, too. */
void forecast_add_field(Prefetch *p, Slice key, Slice field);
void forecast_prefetch(Lsn at);

/* For how long has apply not caught up, since it waited for the disk? 0: it has caught up. */
uint64_t kvstore_apply_cold_ms(void);

#endif

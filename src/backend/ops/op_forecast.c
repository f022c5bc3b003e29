/*
 * op_forecast.c - adds the keys that a client has named to a prefetch (backend/forecast.h).
 *
 * A request with many keys that are not in memory would wait for the disk once for each, so their blocks are read in
 * parallel beforehand. Keys that the client may not read are left out, or the time of the request would tell of them.
 */
#include "backend/forecast.h"

#include "ops_internal.h"

void
op_forecast_internal(Prefetch *p, Slice key)
{
	if (permissions_on_all(PERM_READ) || permissions_grant_read(key))
		(void) prefetch_add(p, key, true);
}

void
op_forecast_key(Prefetch *p, Slice key, uint8_t keyspace)
{
	op_forecast_field(p, key, keyspace, NULL);
}

void
op_forecast_field(Prefetch *p, Slice key, uint8_t keyspace, const Slice *field)
{
	int before = p->n;
	Buf memory = { 0 };
	Slice copy;

	if (op_key_copy(key, &memory, &copy) == ST_OK) {
		Slice internal = op_key_in(op_key_given(copy), keyspace);

		op_forecast_internal(p, internal);
		if (field != NULL && p->n > before)
			forecast_add_field(p, internal, *field);
	}
	buf_free(&memory);
}

/* test_request_ids.c - the ids that a follower or a gateway gives to the writes that it forwards (rule N1). */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "../../../../backend/route/link_origin.h"
#include "ipc/nodestate.h"

/* The first two bytes of an id select a fence, so they repeat among this many ids. */
#define IDS (2 * REQUEST_FENCES)
#define SINCE 4096

static RequestId ids[IDS];

static int
act_as_gateway(void **state)
{
	static NodeState node;

	(void) state;
	nodestate_shmem_init(&node);
	link_origin = &link_origin_of_gateway;
	return 0;
}

static RequestId
next_id(void)
{
	Exchange x = { .once = true, .recall_ms = 1, .destination = ROUTE_LEADER };

	recall_give_id(&x, SINCE);
	assert_int_equal(x.identified.id.since, SINCE);
	return x.identified.id;
}

static int
id_order(const void *a, const void *b)
{
	return memcmp(((const RequestId *) a)->bytes, ((const RequestId *) b)->bytes, REQUEST_ID_BYTES);
}

/* Otherwise a recall could find another client's outcome, and acknowledge a write that was never done. */
static void
writes_with_the_same_position_have_different_ids(void **state)
{
	(void) state;
	for (int i = 0; i < IDS; i++)
		ids[i] = next_id();
	qsort(ids, IDS, sizeof ids[0], id_order);
	for (int i = 1; i < IDS; i++)
		assert_int_not_equal(id_order(&ids[i - 1], &ids[i]), 0);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(writes_with_the_same_position_have_different_ids),
	};

	return cmocka_run_group_tests(tests, act_as_gateway, NULL);
}

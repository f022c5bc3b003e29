/*
 * machine.c - compile-time checks of what the server needs of its machine. Nothing here runs.
 *
 * The server's processes share 64-bit atomic counters, and its files and shared memory grow beyond 4 GB. A machine
 * that cannot do that should fail the build, and not damage data later. The client library has no such needs.
 */
#include <stdatomic.h>
#include <sys/types.h>

_Static_assert(sizeof(void *) == 8, "kvd needs a 64-bit machine: shared memory may be larger than 4 GB");
_Static_assert(sizeof(off_t) == 8, "kvd needs 64-bit file offsets: with shorter ones files are cut at 2 GB");
_Static_assert(ATOMIC_LLONG_LOCK_FREE == 2,
			   "kvd needs 64-bit atomics without locks: a lock of the compiler's is not shared by processes");

/*
 * ending.c - tells a second request to stop from a duplicate of the first (ending.h).
 *
 * Long-running commands such as kvctl watch end cleanly at the first signal, and are killed by the second. But
 * timeout(1) sends SIGTERM twice, to the command and then to its process group. So a SIGTERM within a second of the
 * first is ignored. Most of this runs in signal handlers.
 */
#include "ending.h"

#include "port/clock.h"

#define DUPLICATE_MS 1000

/* When the last SIGTERM that was no duplicate came, or 0 if none has. */
static volatile uint64_t term_ms;
static void (*volatile on_first_term)(int);

bool
ending_is_duplicate(int signo)
{
	if (signo != SIGTERM)
		return false;
	if (term_ms != 0 && clock_mono_ms() - term_ms < DUPLICATE_MS)
		return true;
	term_ms = clock_mono_ms();
	return false;
}

static void
on_term(int signo)
{
	bool is_first = term_ms == 0;

	if (ending_is_duplicate(signo))
		return;
	if (is_first) {
		on_first_term(signo);
	} else {
		(void) signal(signo, SIG_DFL);
		(void) raise(signo);
	}
}

void
ending_catch(int signo, void (*handler)(int), struct sigaction *before)
{
	struct sigaction action = { .sa_handler = handler, .sa_flags = SA_RESTART | (int) SA_RESETHAND };

	if (signo == SIGTERM) {
		term_ms = 0;
		on_first_term = handler;
		action = (struct sigaction){ .sa_handler = on_term, .sa_flags = SA_RESTART };
	}
	(void) sigemptyset(&action.sa_mask);
	(void) sigaction(signo, &action, before);
}

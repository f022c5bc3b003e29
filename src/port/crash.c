/*
 * crash.c - a process that crashes logs a backtrace.
 *
 * Core dumps are off by default, because they would contain users' data (core.h). A developer still has to find the
 * bug. So the signal handler logs offsets into the program's file, as addr2line takes them. It runs on a
 * stack of its own, and calls only async-signal-safe functions.
 *
 * It scans the stack for words that point just after a call instruction, which works without frame pointers. Some of
 * them may be left over from earlier calls. At most CALLERS_MAX callers are logged, none in shared libraries, and only
 * on Linux with x86-64 or ARM64.
 */
#define _GNU_SOURCE
#include "port/crash.h"

#include <signal.h>
#include <stdint.h>
#include <string.h>
#include <unistd.h>

#include "common/elog.h"
#include "common/kv_assert.h"
#include "port/core.h"

#ifdef __linux__
#include <link.h>
#include <sys/prctl.h>
#include <ucontext.h>
#endif

#define CALLERS_MAX 32
/* A stack pointer that is further than this from the top of the stack is not trusted. */
#define STACK_MAX (UINT64_C(64) << 20)
/* An address below this is probably NULL plus the offset of a struct member or an array element. */
#define SMALL_ADDRESS 65536
#define EXIT_OF_SIGNAL 128 /* Shells report a death by signal as this number plus the signal. */

static const struct {
	int signo;
	const char *name;
} signals[] = { { SIGSEGV, "SIGSEGV" }, { SIGABRT, "SIGABRT" }, { SIGBUS, "SIGBUS" },
				{ SIGILL, "SIGILL" },   { SIGFPE, "SIGFPE" },   { SIGSYS, "SIGSYS" } };
#define SIGNALS (sizeof signals / sizeof signals[0])

/*
 * The bounds of the program's code in memory, its load offset from the addresses in its file, and the top of its stack.
 */
static uintptr_t code_begin, code_end, moved_by, stack_end;

typedef struct Text {
	char bytes[1024];
	size_t len;
} Text;

static void
add(Text *t, const char *s)
{
	size_t n = strlen(s);

	if (n >= sizeof t->bytes - t->len)
		return;
	memcpy(t->bytes + t->len, s, n + 1);
	t->len += n;
}

static void
add_number(Text *t, uintptr_t n, unsigned base)
{
	char digits[24];
	size_t at = sizeof digits;

	digits[--at] = '\0';
	do
		digits[--at] = "0123456789abcdef"[n % base];
	while ((n /= base) > 0);
	if (base == 16)
		add(t, "0x");
	add(t, digits + at);
}

/* ---- the backtrace */

typedef struct Registers {
	/* The program counter, the stack pointer, and on ARM64 the link register. Each is 0 if it is unknown. */
	uintptr_t pc, stack, back;
} Registers;

static Registers
registers(const void *context)
{
	Registers r = { 0 };
#if defined __linux__ && defined __x86_64__
	const ucontext_t *c = context;

	r.pc = (uintptr_t) c->uc_mcontext.gregs[REG_RIP];
	r.stack = (uintptr_t) c->uc_mcontext.gregs[REG_RSP];
#elif defined __linux__ && defined __aarch64__
	const ucontext_t *c = context;

	r.pc = (uintptr_t) c->uc_mcontext.pc;
	r.stack = (uintptr_t) c->uc_mcontext.sp;
	r.back = (uintptr_t) c->uc_mcontext.regs[30];
#else
	(void) context;
#endif
	return r;
}

static bool
is_code(uintptr_t p)
{
	return p >= code_begin && p < code_end;
}

/* Returns whether `p` seems to follow a call instruction, and so may be a return address. REQUIRES is_code(p). */
static bool
follows_call(uintptr_t p)
{
	KV_DEBUG_ASSERT(is_code(p));
#ifdef __aarch64__
	uint32_t before;

	if (p % 4 != 0 || p - code_begin < 4)
		return false;
	memcpy(&before, (const void *) (p - 4), sizeof before);
	/* These are the call instructions bl and blr. */
	return (before & 0xfc000000u) == 0x94000000u || (before & 0xfffffc1fu) == 0xd63f0000u;
#else
	const uint8_t *at = (const uint8_t *) p;

	if (p - code_begin < 7)
		return false;
	/* 0xe8 is a call with a 32-bit distance. */
	if (at[-5] == 0xe8)
		return true;
	/* A call through a register or memory is ff /2, followed by the bytes that its kind of address takes. */
	for (int n = 2; n <= 7; n++)
		if (at[-n] == 0xff && (at[1 - n] & 0x38) == 0x10)
			return true;
	return false;
#endif
}

/* Appends the return addresses that it finds on the stack. Sanitizers are off, because it reads across all frames. */
__attribute__((no_sanitize("address"), no_sanitize("undefined"))) static void
add_callers(Text *t, uintptr_t from)
{
	int n = 0;

	for (from = (from + 7) & ~(uintptr_t) 7; from < stack_end && n < CALLERS_MAX; from += sizeof(uintptr_t)) {
		uintptr_t word = *(const volatile uintptr_t *) from;

		if (!is_code(word) || !follows_call(word))
			continue;
		add(t, " ");
		/* The -1 points into the call, because the next instruction may belong to another line. */
		add_number(t, word - 1 - moved_by, 16);
		n++;
	}
}

/* ---- the report */

static bool
near(uintptr_t address, uintptr_t stack)
{
	return stack != 0 && address - stack + SMALL_ADDRESS < (uintptr_t) 2 * SMALL_ADDRESS;
}

/*
 * Appends the sender of the signal, or the address of the fault. Only an address near NULL is printed, because others
 * may consist of a user's data.
 */
static void
add_reason(Text *t, const siginfo_t *info, const Registers *r)
{
	if (info->si_code <= 0 && info->si_pid != getpid()) {
		add(t, ", sent by process ");
		add_number(t, (uintptr_t) info->si_pid, 10);
	} else if (info->si_code > 0 && (info->si_signo == SIGSEGV || info->si_signo == SIGBUS)) {
		uintptr_t address = (uintptr_t) info->si_addr;

		if (near(address, r->stack)) {
			add(t, " at the end of its stack");
		} else if (address < SMALL_ADDRESS) {
			add(t, " at address ");
			add_number(t, address, 16);
		}
	}
}

static void
add_program(Text *t)
{
	char path[512];
	ssize_t n = readlink("/proc/self/exe", path, sizeof path - 1);

	path[n > 0 ? n : 0] = '\0';
	add(t, n > 0 ? path : "PROGRAM");
}

/*
 * Returns the address from which the stack can be read. After an overflow, the page that was touched last is not
 * mapped.
 */
static uintptr_t
stack_from(const siginfo_t *info, const Registers *r)
{
	uintptr_t touched = (uintptr_t) info->si_addr | 4095;

	return near(touched, r->stack) && touched >= r->stack ? touched + 1 : r->stack;
}

static void
report(const char *name, const siginfo_t *info, const void *context)
{
	Registers r = registers(context);
	Text t = { .len = 0 };

	add(&t, "crashed: ");
	add(&t, name);
	add_reason(&t, info, &r);
	elog_text(LOG_LEVEL_PANIC, t.bytes);
	if (r.stack == 0 || r.stack >= stack_end || stack_end - r.stack > STACK_MAX)
		return;
	t.len = 0;
	add(&t, "where it was: addr2line -fipe ");
	add_program(&t);
	if (is_code(r.pc)) {
		add(&t, " ");
		add_number(&t, r.pc - moved_by, 16);
	}
	if (is_code(r.back)) {
		add(&t, " ");
		add_number(&t, r.back - 1 - moved_by, 16);
	}
	add_callers(&t, stack_from(info, &r));
	elog_text(LOG_LEVEL_PANIC, t.bytes);
}

/* The signal handler. A second signal of the same kind inside it kills the process at once. */
static void
on_crash(int signo, siginfo_t *info, void *context)
{
	for (size_t i = 0; i < SIGNALS; i++)
		if (signals[i].signo == signo)
			report(signals[i].name, info, context);
#ifdef __linux__
	if (!core_allowed())
		/* Forbid the dump, because the registers contain some bytes of memory, too. */
		(void) prctl(PR_SET_DUMPABLE, 0);
#endif
	(void) raise(signo);
	/* Process 1 of a container does not die of the raised signal. */
	_exit(EXIT_OF_SIGNAL + signo);
}

#ifdef __linux__
static int
on_object(struct dl_phdr_info *info, size_t size, void *arg)
{
	(void) size;
	(void) arg;
	moved_by = info->dlpi_addr;
	for (int i = 0; i < info->dlpi_phnum; i++) {
		const ElfW(Phdr) *h = &info->dlpi_phdr[i];

		if (h->p_type == PT_LOAD && (h->p_flags & PF_X) != 0) {
			code_begin = moved_by + h->p_vaddr;
			code_end = code_begin + h->p_memsz;
		}
	}
	/* The first object is the program itself. */
	return 1;
}
#endif

void
crash_begin(void)
{
	/* The kernel saves all registers on this signal stack, which takes some kB. */
	static char stack[65536];
	struct sigaction act = { .sa_flags = SA_SIGINFO | SA_ONSTACK | SA_RESETHAND | SA_NODEFER }, old;
	stack_t other = { .ss_sp = stack, .ss_size = sizeof stack };

#ifdef __linux__
	(void) dl_iterate_phdr(on_object, NULL);
	/* The environment lies above all stack frames. */
	stack_end = (uintptr_t) environ;
#endif
	if (sigaltstack(&other, NULL) != 0)
		act.sa_flags &= ~SA_ONSTACK;
	act.sa_sigaction = on_crash;
	sigfillset(&act.sa_mask);
	for (size_t i = 0; i < SIGNALS; i++)
		(void) sigdelset(&act.sa_mask, signals[i].signo);
	for (size_t i = 0; i < SIGNALS; i++)
		if (sigaction(signals[i].signo, NULL, &old) == 0 && (old.sa_flags & SA_SIGINFO) == 0 &&
			old.sa_handler == SIG_DFL)
			(void) sigaction(signals[i].signo, &act, NULL);
}

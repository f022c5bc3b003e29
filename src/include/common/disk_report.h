/*
 * disk_report.h - puts a node's account of its disk into a user's words. Pure.
 *
 * kvctl disk and the console show the same *report*, so neither has words or sums of its own. It is made from the
 * figures that STATS lists when it is asked for DISK_FIGURES.
 */
#ifndef COMMON_DISK_REPORT_H
#define COMMON_DISK_REPORT_H

#include <stddef.h>
#include <stdint.h>

/* A node measures its files only when STATS asks for exactly this prefix. */
#define DISK_FIGURES "disk."
#define DISK_NAME 64
#define DISK_CLAIMS_MAX 16
/* Each member may have three claims. */
#define DISK_KEEPERS_MAX 64
#define DISK_SENTENCE 200

/* When a claim gives way. These are the values of space.turn.CLAIM, which a claim that never does lacks. */
typedef enum DiskTurn { TURN_LATER, TURN_NEXT, TURN_NOW, TURN_NEVER } DiskTurn;

typedef enum DiskNumber {
	DISK_LEVEL,
	DISK_VOLUME,
	DISK_FREE,
	DISK_NEEDED,
	DISK_FILES,
	DISK_LOG,
	DISK_DATA,
	DISK_DEAD,
	DISK_RATE,
	DISK_RATE_FOR_SPACE,
	DISK_ASIDE_FOR_COPY,
	DISK_ASIDE_FOR_BACKUP,
	DISK_NUMBERS
} DiskNumber;

typedef struct DiskClaim {
	char name[DISK_NAME];
	/* The member for which it keeps these bytes, or "" for the whole claim. */
	char member[DISK_NAME];
	uint64_t bytes;
	DiskTurn turn;
} DiskClaim;

/* The figures of one node. Begin with zeros. */
typedef struct DiskFigures {
	uint64_t number[DISK_NUMBERS];
	/* In the order of giving way. */
	DiskClaim claim[DISK_CLAIMS_MAX];
	DiskClaim for_member[DISK_KEEPERS_MAX - DISK_CLAIMS_MAX];
	size_t claims, for_members;
} DiskFigures;

/* A part of the volume, or what a claim keeps. `name` is for programs, and `text` for people. */
typedef struct DiskRow {
	const char *name, *text;
	uint64_t bytes;
	/* Only a claim has these. Its member and its setting may be "". */
	const char *member, *setting, *gives_way;
} DiskRow;

enum { DISK_PARTS = 7 };

/* Its strings are static, or belong to the DiskFigures. */
typedef struct DiskReport {
	/* The name of the level, and a sentence that says what it means. */
	const char *level, *meaning;
	/* Sentences that say what gives way next, and whether writers are slowed. */
	char next[DISK_SENTENCE], writers[DISK_SENTENCE];
	/* The parts add up to `volume`. */
	uint64_t volume;
	DiskRow part[DISK_PARTS];
	/* The claims that keep anything, in the order of giving way. */
	DiskRow keeper[DISK_KEEPERS_MAX];
	size_t keepers;
} DiskReport;

/* Call this for each figure, in the order of STATS. It ignores those that it does not know. */
void disk_take_figure(DiskFigures *f, const char *name, uint64_t value);
void disk_report(const DiskFigures *f, DiskReport *out);

#endif

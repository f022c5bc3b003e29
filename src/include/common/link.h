/*
 * link.h - circular lists whose links are fields of their members.
 *
 * A struct embeds one Link for each list that it can be in. So adding it allocates nothing and cannot fail, and
 * removing it needs neither a search nor the list's head. The head is a Link, too, so an empty list is no special
 * case.
 */
#ifndef COMMON_LINK_H
#define COMMON_LINK_H

#include <stdbool.h>

/*
 * A member of a circular doubly linked list, or the list's head. An empty head or an unlinked member points to itself.
 */
typedef struct Link {
	struct Link *previous, *next;
} Link;

static inline void
link_init(Link *l)
{
	l->previous = l->next = l;
}

static inline bool
link_is_alone(const Link *l)
{
	return l->next == l;
}

static inline void
link_remove(Link *l)
{
	l->previous->next = l->next;
	l->next->previous = l->previous;
	link_init(l);
}

static inline void
link_append(Link *head, Link *l)
{
	*l = (Link){ head->previous, head };
	head->previous->next = l;
	head->previous = l;
}

#endif

/*
 * list_node.h - circular lists whose links are fields of their members.
 *
 * A struct embeds one ListNode for each list that it can be in. So adding it allocates nothing and cannot fail, and
 * removing it needs neither a search nor the list's head. The head is a ListNode, too, so an empty list is no special
 * case.
 */
#ifndef COMMON_LIST_NODE_H
#define COMMON_LIST_NODE_H

#include <stdbool.h>

/*
 * A member of a circular doubly linked list, or the list's head. An empty head or an unlinked member points to itself.
 */
typedef struct ListNode {
	struct ListNode *previous, *next;
} ListNode;

static inline void
list_node_init(ListNode *l)
{
	l->previous = l->next = l;
}

static inline bool
list_node_is_alone(const ListNode *l)
{
	return l->next == l;
}

static inline void
list_node_remove(ListNode *l)
{
	l->previous->next = l->next;
	l->next->previous = l->previous;
	list_node_init(l);
}

static inline void
list_node_append(ListNode *head, ListNode *l)
{
	*l = (ListNode) { head->previous, head };
	head->previous->next = l;
	head->previous = l;
}

#endif

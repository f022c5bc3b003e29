/*
 * no_leader.h - the words for why a node knows no leader, which nodes and libkv share.
 *
 * Without a leader a node takes no writes. A user has to know whether to wait for an election, or to turn to another
 * node because this one was removed. The server and the client library both report that, and should say the same.
 */
#ifndef COMMON_NO_LEADER_H
#define COMMON_NO_LEADER_H

#define NO_LEADER_TEXT "there is no leader: an election is under way, or a majority of the nodes is down"
#define NO_MEMBER_TEXT "this node was removed from its cluster, so it has no leader: connect to another node"
/* The numeric detail of an answer NOT_LEADER that says that the node was removed from its cluster. */
#define NO_MEMBER_DETAIL 1

/*
 * When a member refuses another node's hello, its message contains one of these texts. Nodes of all releases send them,
 * so they must never change.
 */
#define REFUSED_AS_REMOVED "is not a member of the cluster"
#define REFUSED_AS_REPLACED "was replaced by another node"

#endif

package Kvd::Crossing::Ways;

# The ways by which a request reaches its keys.
#
#   site      its name in Setup.pm
#   node      the node that the client connects to
#   start     begins a change that goes on during the step; see start_transfer() of Site.pm
#   away      the keys may be another shard's
#   gateway   a Redis client connects to the site's gateway instead
#   turns     the kinds of answers that may say "not here" or "not now" to any request

use strict;
use warnings;
use Kvd::Paths;
use Kvd::Crossing::Site;

sub redirects { return Kvd::Crossing::Site::redirects($_[0]) }
sub one_of { my ($number, @nodes) = @_; return $nodes[ $number % @nodes ] }

sub shard_ways
{
	my ($site, $weight) = @_;
	return map { +{ %$_, name => "$_->{name} ($site)", site => $site, weight => $weight * $_->{weight} } }
		{ name => 'own shard', weight => 2, node => sub { one_of($_[1], $_[0]->leader, $_[0]->followers) } },
		{ name => 'other shard', weight => 3, away => 1,
			node => sub { one_of($_[1], $_[0]->leader($_[0]->other), $_[0]->followers($_[0]->other)) } },
		{ name => 'during a move', weight => 1, away => 1, start => sub { $_[0]->start_move },
			node => sub { one_of($_[1], $_[0]->nodes) } };
}

our $PLAINEST = { name => $Kvd::Paths::REFERENCE->{name}, site => 'single', node => sub { $_[0]->leader } };

# Nodes with certain shortcuts.
our @SHORT = (
	(map { +{ %$PLAINEST, name => $_->{name}, site => $_->{id}, %$_{qw(weight own_weight)} } } @Kvd::Paths::SHORT),
	{ name => 'follower that pools', weight => 6, own_weight => 2, site => 'pooled cluster',
		node => sub { ($_[0]->followers)[0] } },
);

our @ALL = (
	{ name => 'leader', weight => 6, site => 'cluster', node => sub { $_[0]->leader } },
	{ name => 'follower that forwards', weight => 14, site => 'cluster',
		node => sub { (grep { !redirects($_) } $_[0]->followers)[0] } },
	{ name => 'follower that redirects', weight => 6, site => 'cluster', turns => { elsewhere => 1 },
		node => sub { (grep { redirects($_) } $_[0]->followers)[0] } },
	{ name => 'gateway', weight => 8, site => 'cluster', gateway => 1, node => sub { $_[0]->leader } },
	shard_ways('hashed', 2),
	shard_ways('ordered', 1),
	shard_ways('ordered and forced', 2),
	{ name => 'one follower is down', weight => 8, site => 'cluster without a follower',
		node => sub { one_of($_[1], $_[0]->leader, $_[0]->followers) } },
	@SHORT,
	{ name => 'during a change of leader', weight => 2, site => 'cluster', start => sub { $_[0]->start_transfer },
		turns => { elsewhere => 1, later => 1, unknown => 1 }, node => sub { one_of($_[1], $_[0]->nodes) } },
);

1;

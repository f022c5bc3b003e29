#!/usr/bin/perl
#
# memory.t - what a gateway's link holds at a node counts for user_memory (rule Y6).
#
# Why so: a real gateway always reads, and finishes its frames. So this suite sends the frames by hand.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::GatewayLink;
use Kvd::Redis;
use Kvd::Test;

use constant { MB => 1 << 20, NOBODY => "\1" };

# With this client_timeout, only user_memory can end a link.
my $node = Kvd::Test->new('main')->init->append_conf(user_memory => '8MB', client_timeout => '1h')->start;
my %password;

sub administer
{
	my $r = run_command(kvd_bin('kvctl'), '-D', $node->dir, @_);
	return $r->{code} == 0 ? $r->{out} =~ s/\n\z//r : die "kvctl @_: $r->{err}";
}

for my $user ([qw(boss --admin)], [qw(red red:=rw)], [qw(blue blue:=rw)]) {
	administer(qw(user add), @$user);
	$password{ $user->[0] } = administer(qw(user passwd), $user->[0]);
}
administer(qw(auth required));

sub new_link { return Kvd::GatewayLink->new($node->port) }
my ($red, $blue) = map { new_link()->log_in($_ => $password{$_}) } qw(red blue);

sub closed_links { return scalar(() = $node->log =~ /closing the link of the gateway/g) }

# Sends requests on a new link, and reads nothing until the node has closed the link.
sub is_closed_unread
{
	my ($what, $send) = @_;
	my ($link, $before) = (new_link(), closed_links());
	$link->ask($red, ['PING']);
	$send->($link, $_) for 1 .. 30;
	my $is_closed = eval { poll_until(sub { closed_links() > $before }, 30, 'the node to close the link'); 1 };
	1 while $is_closed && $link->next_answer;
	return ok($is_closed, $what);
}

subtest 'a link that does not read' => sub {
	my $link = new_link();
	$link->ask($red, [ SET => "red:$_->[0]", 'x' x $_->[1] ]) for [ large => 2 * MB ], [ small => 30_000 ];
	is_closed_unread('large answers', sub { $_[0]->send_request($red, [qw(GET red:large)]) });
	is_closed_unread('answers of clients that have ended',
		sub { $_[0]->send_request($red, [qw(GET red:large)], more => "*1\r\nbroken\r\n") });
	is_closed_unread('many small answers', sub { $_[0]->send_request($red, [qw(GET red:small)]) for 1 .. 30 });
	is($link->ask($blue, [qw(EXISTS blue:k)])->{answers}, ":0\r\n", 'a link that reads stays');
};

subtest 'unfinished frames' => sub {
	my @large = (SET => 'red:k', 'x' x (2 * MB));
	poll_until(sub { new_link()->ask($red, \@large)->{end} eq 'complete' }, 30, 'the closed links to make room');
	my $unfinished = new_link();
	$unfinished->ask($blue, ['PING']);
	$unfinished->send_request($red, [ SET => 'red:k', 'x' x 100_000 ], missing => 20 * MB);
	my $link = new_link();
	ok(eval { poll_until(sub { $link->ask($red, \@large)->{end} eq 'busy' }, 30, 'a refusal'); 1 },
		"they count for their sender, whose next large frame has to wait");
	is($link->ask($red, [qw(EXISTS red:small)])->{answers}, ":1\r\n", '... but not its small ones');
	is($link->ask($blue, [ SET => 'blue:k', $large[2] ])->{answers}, "+OK\r\n", "... nor another user's");
	is($link->ask($blue =~ s/blue\z/red/r, \@large)->{end}, 'closes', 'no frame counts for a user without its login');
	undef $unfinished;
	poll_until(sub { $link->ask($red, \@large)->{end} eq 'complete' }, 30, 'the end of that link to make room');
};
unlike($node->log, qr/PANIC|ended by signal/, 'no process of the node has crashed');
$node->stop;
done_testing;

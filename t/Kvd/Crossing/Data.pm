package Kvd::Crossing::Data;

# The keys and values that requests name, and the contents with which each step begins.
#
# All keys have one {tag}, so that commands with several keys work with shards, and one move takes all of them along.

use strict;
use warnings;
use Exporter 'import';
use Kvd::Crossing::Draw;

our @EXPORT = qw(TAG OWN HIDDEN CANARY DATABASES LEASE LOCK_NAME
	draw_key draw_value draw_prefix draw_seconds draw_time);

use constant {
	TAG => '{t}',
	OWN => '{t}app:',    # users with a grant have it for this prefix
	HIDDEN => '{t}hid:', # only administrators may use this one
	CANARY => 'CANARY',  # is in hidden values and in the name of a hidden key, and never in a request
	DATABASES => 2,
	LEASE => 7,          # each shard has this lease, which outlasts the test. Other ids never exist
	LOCK_NAME => 't',    # only administrators may use this lock; where keys are hashed, it moves with them
	FUTURE_S => 4_000_000_000,
};

# Elements by type, in the form of Contents.pm. The argument is an element that only this key has.
my %ELEMENTS = (
	hash => sub { (one => 1, 20 => 'twenty', $_[0] => '1.5') },
	json => sub {qq({"n":1,"on":true,"t":"$_[0]","l":[20,1.5,{"n":2}]})},
	list => sub { ('one', '20', $_[0], 'one') },
	set => sub { ('one', '20', $_[0]) },
	stream => sub { ('1-1', [ one => 1 ], '2-0', [ 20 => $_[0] ]) },
	zset => sub { (one => 1, 20 => 2, $_[0] => 5) },
);
# The second collection of each type has parts, because this element is too long for a head.
my %EXTRA = (OWN . '%s' => '-7', OWN . '%s2' => 'wide' x 300, HIDDEN . '%s' => CANARY);

my ($database, %collections) = (0); # of the present step

# A step has only the collections that its requests name, because reading all of them again and again takes long.
sub prepare_step
{
	my ($step) = @_;
	my %is_named = map { ($_ => 1) } map { (split(/ /, $_->{text}), @{ $_->{keys} || [] }) } @{ $step->{requests} };
	($database, %collections) = ($step->{database} // 0);
	for my $type (keys %ELEMENTS) {
		$collections{ "$database " . sprintf $_, $type } = [ [ $type, $ELEMENTS{$type}->($EXTRA{$_}) ], -1 ]
			for grep { $is_named{ sprintf $_, $type } } keys %EXTRA;
	}
	return;
}

# { "DATABASE KEY" => [ value, deadline in ms or -1 ] }
sub initial
{
	my %values = (OWN . 1 => 'one', OWN . 2 => '20', OWN . 3 => 'expires', HIDDEN . 1 => CANARY . ' value',
		HIDDEN . CANARY => 'its name is secret');
	return { %collections,
		map { ("$database $_" => [ $values{$_}, $values{$_} eq 'expires' ? FUTURE_S * 1000 : -1 ]) } keys %values };
}

sub draw_collection { my ($type) = @_; return sprintf pick(sort(keys %EXTRA), OWN . '%s', OWN . '%s2'), $type }

# A key for a command on this type, or on strings. Some have another type, and some are absent.
# Only the JSON commands get documents, because the other steps are compared with a Redis that has none.
sub draw_key
{
	my ($type) = @_;
	return draw_collection($type) if $type && chance(80);
	return draw_collection(pick(grep { $_ ne 'json' } sort keys %ELEMENTS)) if chance(6);
	return chance(20) ? HIDDEN . pick(1, 1, 2) : OWN . pick(1, 1, 2, 2, 3, 4, 5);
}

our $ONLY_VALUE; # if a suite sets it, no other value is drawn

sub draw_value
{
	return $ONLY_VALUE // pick('one', '20', '-7', '1.5', '', "two\r\nlines", "\0\xff", 'v' . below(1000), 'long' x 70);
}

# The empty prefix stands for keys of all shards.
sub draw_prefix { return pick(OWN, OWN, OWN, HIDDEN, TAG, '') }

# Lifetimes and deadlines are hours apart and far away. So nothing expires, and the clock decides no comparison.
sub draw_seconds { return 10_000 * (1 + below(10_000)) }
sub draw_time { return FUTURE_S + draw_seconds() }

1;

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

# { "DATABASE KEY" => [ value, deadline in ms or -1 ] }
sub initial
{
	my %values = (OWN . 1 => 'one', OWN . 2 => '20', OWN . 3 => 'expires', HIDDEN . 1 => CANARY . ' value',
		HIDDEN . CANARY => 'its name is secret');
	return { map { ("0 $_" => [ $values{$_}, $values{$_} eq 'expires' ? FUTURE_S * 1000 : -1 ]) } keys %values };
}

sub draw_key { return chance(20) ? HIDDEN . pick(1, 1, 2) : OWN . pick(1, 1, 2, 2, 3, 4, 5) }
sub draw_value { return pick('one', '20', '-7', '1.5', '', "two\r\nlines", "\0\xff", 'v' . below(1000), 'long' x 70) }

# The empty prefix stands for keys of all shards.
sub draw_prefix { return pick(OWN, OWN, OWN, HIDDEN, TAG, '') }

# Lifetimes and deadlines are hours apart and far away. So nothing expires, and the clock decides no comparison.
sub draw_seconds { return 10_000 * (1 + below(10_000)) }
sub draw_time { return FUTURE_S + draw_seconds() }

1;

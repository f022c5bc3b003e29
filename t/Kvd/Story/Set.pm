package Kvd::Story::Set;

=head1 NAME

Kvd::Story::Set - the shards of a story of losses, and the links between them

=head1 DESCRIPTION

A I<shard> is a hash with its C<name>, its C<voters>, and perhaps a C<standby>. C<laggard> is the member that could
continue alone: the standby, or else a follower. Each shard has ports for two places, so that it can get new addresses.
All that a shard asks of another one passes a proxy, so C<cut> can break it in one direction.

C<tell> adds a line to the story. C<must> repeats kvctl while a shard starts or elects, and dies if it never succeeds.

=cut

use strict;
use warnings;
use File::Path qw(make_path remove_tree);
use Time::HiRes qw(time);
use Kvd::Access;
use Kvd::Production;
use Kvd::Proxy;
use Kvd::Redis;
use Kvd::Test;

our @NAMES = qw(s1 s2 s3);
use constant { STANDBY => 3, ELSEWHERE => 4, PLACES => 5 }; # the voters have the places 0 to 2

my %site; # by whether it is the production set-up. All stories of a run share the ports

sub make_site
{
	my ($is_production) = @_;
	my (%port, %link, %settings);
	@{ $port{$_} } = map { keep_port() } 1 .. PLACES for @NAMES;
	for my $from (@NAMES) {
		for my $to (grep { $_ ne $from } @NAMES) {
			$link{"$from>$to>$_"} = "127.0.0.1:$_" for @{ $port{$to} };
		}
	}
	if ($is_production) {
		my $setup = Kvd::Production->new(nodes => 1, proxy => 0);
		%settings = $setup->admit($_) for map {@$_} values %port;
	} else {
		%settings = (peer_secret_file => test_dir() . '/secret');
		run_command(kvd_bin('kvd'), '--make-secret', $settings{peer_secret_file});
	}
	my %peer_port = map { $_ => keep_port() } map {@$_} values %port;
	return { port => \%port, peer_port => \%peer_port, link => \%link, proxy => Kvd::Proxy->start(%link),
		settings => \%settings };
}

sub new
{
	my ($class, $seed, $is_production) = @_;
	my $self = bless { name => "story$seed", began => time, is_production => $is_production, shard => {}, lines => [],
		nodes => [], serial => 0, site => $site{ $is_production ? 1 : 0 } ||= make_site($is_production) }, $class;
	make_path($self->dir);
	return $self;
}

sub pick { return $_[ rand @_ ] }
sub dir { return test_dir() . "/$_[0]{name}" }
sub lines { return @{ $_[0]{lines} } }
sub shards { my ($self) = @_; return map { $self->{shard}{$_} } sort keys %{ $self->{shard} } }
sub secret_file { return $_[0]{site}{settings}{peer_secret_file} }
sub address { my ($node) = @_; return "127.0.0.1:$node->{client_port}" }
sub addresses { my ($shard) = @_; return join ',', map { address($_) } @{ $shard->{voters} } }
sub members { my ($shard) = @_; return (@{ $shard->{voters} }, $shard->{standby} // ()) }
sub running { my ($shard) = @_; return grep { $_->pid } @{ $shard->{voters} } }

sub tell
{
	my ($self, $line) = @_;
	my $dir = $self->dir;
	push @{ $self->{lines} }, sprintf '%6.2f s  %s', time - $self->{began}, $line =~ s/\Q$dir\E/DIR/gr =~ s/\s+\z//r;
	return;
}

sub end
{
	my ($self, $keep) = @_;
	$_->stop('immediate') for grep { $_->pid } @{ $self->{nodes} };
	$self->{site}{proxy}->heal;
	remove_tree($self->dir) if !$keep;
	return;
}

# ---- nodes

# It is not started, and its directory does not exist.
sub new_node
{
	my ($self, $name, $place, %settings) = @_;
	my $site = $self->{site};
	my $port = $site->{port}{$name}[$place];
	my $node = Kvd::Test->new("$self->{name}/$name-$place-" . ++$self->{serial});
	$node->{port} = $node->{client_port} = $port;
	$node->{place} = $place;
	$node->{detours} = join ' ', map { "$site->{link}{$_}=127.0.0.1:" . $site->{proxy}->port($_) }
		grep {/\A$name>/} keys %{ $site->{link} };
	$node->{settings} = { %Kvd::Test::SMALL, %{ $site->{settings} }, port => $port, node_name => "n$place",
		peer_port => $site->{peer_port}{$port}, election_timeout => '2s', redis_clients => 'plain', %settings };
	push @{ $self->{nodes} }, $node;
	return $node;
}

sub options { my ($node) = @_; return map { ('-c', "$_=$node->{settings}{$_}") } sort keys %{ $node->{settings} } }
sub start { my ($node, @more) = @_; return $node->start(args => [ options($node), @more ], no_wait => 1) }
sub peer_address { my ($node) = @_; return "n$node->{place}\@127.0.0.1:$node->{settings}{peer_port}" }

sub new_shard
{
	my ($self, $name, %settings) = @_;
	my @voters = map { $self->new_node($name, $_, %settings) } 0 .. ($self->{is_production} ? 2 : 0);
	$_->{settings}{cluster_members} = join ',', map { peer_address($_) } @voters for @voters > 1 ? @voters : ();
	return { name => $name, voters => \@voters };
}

sub start_shards
{
	my ($self, @shards) = @_;
	my @voters = map { @{ $_->{voters} } } @shards;
	start($_) for @voters;
	$_->wait_ready for @voters;
	return;
}

sub add_standby
{
	my ($self, $shard) = @_;
	my $node = $self->new_node($shard->{name}, STANDBY);
	start($node, '--join');
	poll_until(sub { $node->log =~ /^waiting to be added/m }, 60, 'the standby to start');
	$self->must($shard, qw(cluster add --standby), peer_address($node));
	$shard->{standby} = $node->wait_ready;
	return;
}

sub laggard
{
	my ($self, $shard) = @_;
	return $shard->{laggard} //= $shard->{standby} // (@{ $shard->{voters} } > 1 ? $shard->{voters}[-1] : undef);
}

sub cut
{
	my ($self, $from, $to) = @_;
	$self->{site}{proxy}->set($_, state => 'reset') for grep {/\A$from>$to>/} keys %{ $self->{site}{link} };
	return $self->tell("$from cannot reach $to");
}

sub heal { my ($self) = @_; $self->{site}{proxy}->heal; return $self->tell('all links work') }

# ---- clients

sub kvctl
{
	my ($self, $shard, @words) = @_;
	my ($node) = running($shard);
	return $node->kvctl(@words);
}

sub must
{
	my ($self, $shard, @words) = @_;
	my $r;
	poll_until(sub { ($r = $self->kvctl($shard, @words))->{code} == 0 || $r->{err} =~ /already|is no (user|such)/ }, 60,
		sub {"kvctl @words at $shard->{name}: $r->{err}"});
	$self->tell("$shard->{name}: kvctl @words");
	return $r->{out};
}

# The answers of a running voter, or of a follower if there is one. Nothing: it took no request.
sub ask
{
	my ($self, $shard, @requests) = @_;
	my ($node) = reverse running($shard) or return;
	local $Kvd::Access::USER = Kvd::Access::ADMINISTRATOR;
	return eval { Kvd::Redis->new($node->{client_port})->ask(@requests) };
}

1;

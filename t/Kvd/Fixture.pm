package Kvd::Fixture;

=head1 NAME

Kvd::Fixture - data that a release has written, from F<t/fixtures>, for today's programs to open

=head1 SYNOPSIS

  for my $name (Kvd::Fixture::names('store')) {         # 0.1-early-store, 0.1-store, 0.2-store ...
      my $fixture = Kvd::Fixture->new($name);
      my $node = $fixture->node->start;                 # a Kvd::Test node
      is_deeply([ $fixture->differences($node) ], [], "$name is whole");
  }

=head1 DESCRIPTION

C<names(RECIPE...)> lists the fixtures of these recipes, or all. C<new(NAME)> unpacks a copy of its own into C<dir>.
C<release>, C<level> and C<recipe> tell who has written it. F<t/fixtures/README> says how to add one.

=head2 Servers

Each method returns servers that are not started yet, so a suite may first change their settings or files. They have
ports of their own, and reach each other's stored addresses by a detour. So any number of copies can run at once.

=over

=item node(FOLDER)

A L<Kvd::Test> for the folder F<store>, or another one.

=item cluster(%options)

A L<Kvd::Cluster> with these options. It has proxies only with C<proxy =E<gt> 1>. After its start,
C<Kvd::Fixture::wait_addresses(CLUSTER)> waits until all nodes name the new addresses, which kvctl follows.

=item shards, start_shards

A L<Kvd::Shards> with the shards a and b. C<start_shards> starts them, waits until their map has the new addresses, and
returns them. Before that, kvctl would follow the map to a stored address.

=item backup

A L<Kvd::Backup>.

=item launcher

A L<Kvd::Launcher>. Start it with the directives that it had: C<@{ $fixture-E<gt>fact('directives') }>.

=back

=head2 Contents

C<contents> is the L<Kvd::Fixture::Contents> that the release has left, and C<contents(NAME)> an earlier one that the
recipe has kept. C<differences(SERVER...)> compares the first with a server, or with all shards. C<fact(NAME)> is
whatever else the recipe has noted.

=cut

use strict;
use warnings;
use Cwd qw(abs_path);
use File::Basename qw(dirname);
use Kvd::Backup;
use Kvd::Cluster;
use Kvd::Fixture::Contents;
use Kvd::Proto qw(%CMD);
use Kvd::Shards;
use Kvd::Test;

our $FOLDER = abs_path(dirname(__FILE__) . '/../fixtures');
my $copies = 0;

sub names
{
	my %wanted = map { $_ => 1 } @_;
	return grep { !%wanted || $wanted{ s/.*-//r } } map { m{([^/]+)\.tar\.xz\z} } sort glob "$FOLDER/*.tar.xz";
}

sub new
{
	my ($class, $name) = @_;
	my $dir = test_dir() . "/$name." . ++$copies;
	mkdir $dir, 0700 or die "cannot make $dir: $!\n";
	my $r = run_command(qw(tar --no-same-owner -xJf), "$FOLDER/$name.tar.xz", '-C', $dir);
	die "cannot unpack the fixture $name: $r->{err}" if $r->{code} != 0;
	my $facts = do "$dir/expected.pl" or die "cannot read what the fixture $name expects: $@$!\n";
	return bless { name => $name, dir => $dir, facts => $facts }, $class;
}

sub name { return $_[0]{name} }
sub dir { return $_[0]{dir} }
sub fact { my ($self, $name) = @_; return $self->{facts}{$name} // die "the fixture $self->{name} has no $name\n" }
sub release { return $_[0]->fact('release') }
sub level { return $_[0]->fact('level') }
sub recipe { return $_[0]->fact('recipe') }
sub contents { my ($self, $name) = @_; return $self->fact($name // 'contents') }
sub differences { my ($self, @servers) = @_; return $self->contents->differences(@servers) }

# The newest feature level that the directory of a node may contain.
sub level_of { my ($node) = @_; return unpack 'x8 V', slurp($node->dir . '/kvd.control') }

sub place
{
	my ($self, $node, $folder) = @_;
	die "the fixture $self->{name} has no folder $folder\n" if !-d "$self->{dir}/$folder";
	@$node{qw(dir log_file)} = ("$self->{dir}/$folder", "$self->{dir}/$folder.log");
	return $node;
}

# The stored ports may be anybody's by now. They are below those that the system hands out, so none is also a new one.
sub add_detours
{
	my ($self, @nodes) = @_;
	my @detours;
	for my $node (@nodes) {
		my $stored = $self->fact('ports')->{ $node->name };
		push @detours, map {"127.0.0.1:$stored->{$_}=127.0.0.1:$node->{$_}"} sort keys %$stored;
	}
	$_->{detours} = "@detours" for @nodes;
	return;
}

sub node
{
	my ($self, $folder) = @_;
	$folder //= 'store';
	return $self->place(Kvd::Test->new($folder), $folder);
}

sub cluster
{
	my ($self, %options) = @_;
	my $cluster = Kvd::Cluster->new(nodes => scalar keys %{ $self->fact('ports') }, proxy => 0, %options);
	$self->add_detours(map { $self->place($_, $_->name) } $cluster->nodes);
	return $cluster;
}

sub wait_addresses
{
	my ($cluster) = @_;
	for my $node ($cluster->nodes) {
		my $members;
		poll_until(sub {
			$members = $node->kvctl('cluster')->{out};
			return !grep { $members !~ /127\.0\.0\.1:$_->{client_port}\b/ } $cluster->nodes;
		}, 60, sub { 'the new addresses at ' . $node->name . ":\n$members" });
	}
	return;
}

sub shards
{
	my ($self) = @_;
	return $self->{shards} if $self->{shards};
	my %node = map { $_ => $self->node($_) } keys %{ $self->fact('ports') };
	$_->append_conf(port => $_->{client_port} = keep_port()) for values %node;
	$self->add_detours(values %node);
	return $self->{shards} = bless { names => [ sort keys %node ], node => \%node, next => 0 }, 'Kvd::Shards';
}

sub start_shards
{
	my ($self) = @_;
	my @nodes = $self->shards->start->nodes;
	for my $node (@nodes) {
		poll_until(sub {
			my $map = $node->client->call($CMD{SHARDS}, '')->{payload};
			return !grep { index($map, "127.0.0.1:$_->{client_port}") < 0 } @nodes;
		}, 60, sub { 'the new addresses in the map of ' . $node->name . "; its log:\n" . $node->log });
	}
	return $self->shards;
}

sub backup { my ($self) = @_; return Kvd::Backup->at("$self->{dir}/backup") }

sub launcher
{
	my ($self) = @_;
	require Kvd::Launcher; # It changes the environment, so only the suites that need it load it.
	return Kvd::Launcher->new(kvd_bin('kvd-redis-server'), dir => "$self->{dir}/launcher");
}

1;

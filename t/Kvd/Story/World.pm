package Kvd::Story::World;

=head1 NAME

Kvd::Story::World - the running shards of a story, their clients, and the folder of their backups

=head1 DESCRIPTION

A story begins with two hashed shards, or with one server that has keys and so grows into ordered shards. A shard has
one node. Its name keeps its port, also when a new shard takes the name of a removed one.

C<tell> adds a line to the story. C<fail> ends it; after C<note_fault> it goes on, and fails at its end.
C<promises> lists the commands that have ended with 0: everything that was written before such a command began has to
be restored.

=cut

use strict;
use warnings;
use File::Basename qw(basename dirname);
use File::Path qw(make_path remove_tree);
use Time::HiRes qw(time);
use Kvd::Test;
use Kvd::Proto qw(op);
use Kvd::Shards;
use Kvd::Story::Model;

my @NAMES = qw(a b c);

sub new
{
	my ($class, $seed) = @_;
	my $self = bless { name => "story$seed", began => time, model => Kvd::Story::Model->new, ordered => rand() < 0.3,
		node => {}, promises => [], moments => [], lines => [], serial => 0 }, $class;
	our %PORT;
	$self->{port} = { map { $_ => $PORT{$_} ||= keep_port() } @NAMES, 's1' };
	make_path($self->dir);
	$self->{folder} = $self->dir . '/repo';
	return $self;
}

sub pick { return $_[ rand @_ ] }

sub dir { return test_dir() . "/$_[0]{name}" }
sub model { return $_[0]{model} }
sub folder { return $_[0]{folder} }
sub names { return sort keys %{ $_[0]{node} } }
sub nodes { my ($self) = @_; return map { $self->{node}{$_} } $self->names }
sub free_names { my ($self) = @_; return grep { !$self->{node}{$_} } @NAMES }
sub promises { return @{ $_[0]{promises} } }
sub lines { return @{ $_[0]{lines} } }

sub tell
{
	my ($self, $line) = @_;
	my $dir = $self->dir;
	push @{ $self->{lines} }, sprintf '%6.2f s  %s', time - $self->{began}, $line =~ s/\Q$dir\E/DIR/gr =~ s/\s+\z//r;
	return;
}

sub faults { return @{ $_[0]{faults} || [] } }

sub note_fault
{
	my ($self, $why) = @_;
	$self->tell("FAULT: $why");
	push @{ $self->{faults} }, $why;
	return;
}

sub fail { my ($self, $why) = @_; die "$why\n" }

# A node that is not started, with a directory of its own.
sub new_node
{
	my ($self, $name) = @_;
	return Kvd::Test->new("$self->{name}/$name-" . ++$self->{serial});
}

sub start_node
{
	my ($self, $name, %settings) = @_;
	return $self->new_node($name)->init(port => $self->{port}{$name}, %settings)->start;
}

sub begin
{
	my ($self) = @_;
	if ($self->{ordered}) {
		$self->{node}{s1} = $self->start_node('s1');
	} else {
		my $list = join ' ', map {"$_=127.0.0.1:$self->{port}{$_}"} qw(a b);
		$self->{node}{$_} = $self->start_node($_, shards => $list, shard => $_) for qw(a b);
		Kvd::Shards::wait_founded($self->nodes);
		my $founded = int time; # wishes are whole seconds, and shards cannot be restored to a time before they all ran
		poll_until(sub { time >= $founded + 1 }, 60, 'the next second');
		$self->{sharded} = 1;
	}
	$self->tell('begin with ' . join ' ', $self->names);
	$self->write($_) for Kvd::Story::Model::groups();
	return;
}

sub end
{
	my ($self, $keep) = @_;
	$self->end_archiver('KILL');
	$_->stop('immediate') for $self->nodes, @{ $self->{restored} || [] };
	remove_tree($self->dir) if !$keep;
	return;
}

sub running { return grep { $_->pid } $_[0]->nodes }

# ---- clients

# A node that does not have the keys refuses or forwards them. During a switch all may refuse.
sub send_batch
{
	my ($self, @operations) = @_;
	my @batch = map { op(kind => defined $_->[1] ? 'put' : 'delete', key => $_->[0], value => $_->[1]) } @operations;
	for my $node ($self->running) {
		my $answer = eval { $node->client->batch(\@batch) } or return 'unknown';
		return 'done' if $answer->{status} eq 'OK';
		return 'unknown' if $answer->{status} eq 'OUTCOME_UNKNOWN';
		$self->fail("a write is answered with $answer->{status}: $answer->{text}")
			if $answer->{status} !~ /\A(?:WRONG_SHARD|CROSS_SHARD|STARTING|TIMEOUT|BUSY)\z/;
	}
	return 'refused';
}

sub write
{
	my ($self, $group) = @_;
	my $outcome;
	$self->model->write($group, sub { $outcome = $self->send_batch(@_) });
	$self->tell("write $self->{model}{serial} to $group: $outcome");
	return;
}

sub kvctl_words
{
	my ($self, @args) = @_;
	my ($node) = $self->running;
	return (kvd_bin('kvctl'), '-p', $node->port, Kvd::Test::meaning_empty(@args));
}

sub in_dir { my ($self, @command) = @_; return ('sh', '-c', 'cd "$0" && exec "$@"', $self->dir, @command) }

sub run
{
	my ($self, @command) = @_;
	my $r = run_command($self->in_dir(@command));
	$self->tell(join(' ', basename($command[0]), @command[ 1 .. $#command ]) . ": exit code $r->{code} $r->{err}");
	return $r;
}

sub kvctl { my ($self, @args) = @_; return $self->run($self->kvctl_words(@args)) }

sub must
{
	my ($self, @args) = @_;
	my $r = $self->kvctl(@args);
	$self->fail("kvctl @args ends with $r->{code}: $r->{err}") if $r->{code} != 0;
	return $r;
}

# Through any node of a set of shards, the story's own or a restored one.
sub finish_moves
{
	my ($self, $node) = @_;
	my $r;
	poll_until(sub { $r = $node->kvctl(qw(shard resume)); $r->{code} == 0 || $r->{err} =~ /there is one shard/ }, 60,
		sub {"moves to be resumed: $r->{err}"});
	Kvd::Shards::wait_moves($node);
	return;
}

sub settle
{
	my ($self) = @_;
	return if !$self->{moving};
	$self->finish_moves(($self->running)[0]);
	$self->{moving} = 0;
	$self->tell('all moves have ended');
	return;
}

# ---- the folder

# One of the ways to write a path in the story's directory, which commands run in.
sub spelled
{
	my ($self, $path) = @_;
	my $relative = substr $path, length($self->dir) + 1;
	my $link = $self->dir . '/link-' . $relative =~ tr{/}{-}r;
	symlink $path, $link if -d $path;
	return pick($path, $path, "$path/", "$path//", $relative, "./$relative/", dirname($path) . '//' . basename($path),
		-d $path ? ("$path/.", $link) : ($path, $path));
}

# The folders of shards, also of removed ones.
sub shard_folders { return grep { -d "$_/backups" } sort glob $_[0]->folder . '/*' }

# Each backup as SHARD/ID. A folder such as b+old1 counts for its shard, so a renamed folder keeps its backups.
sub backups
{
	my ($self) = @_;
	return map { m{/(\w+)[^/]*/backups/(2[^/]+)/BACKUP\z} ? "$1/$2" : () }
		map { glob "$_/backups/*/BACKUP" } $self->folder, $self->shard_folders;
}

sub backup_ids { my ($self) = @_; return map { s{.*/}{}r } $self->backups }

sub promise
{
	my ($self, $began, @ids) = @_;
	my %made = map { $_ => 1 } @ids;
	my @backups = grep { $made{ s{.*/}{}r } } $self->backups;
	push @{ $self->{promises} }, { began => $began, ended => time, ids => \@ids, backups => \@backups };
	return;
}

sub start_tool
{
	my ($self, @args) = @_;
	my $err = $self->dir . '/tool-' . ++$self->{serial} . '.err';
	$self->tell("start kvctl @args");
	return { err => $err, began => time,
		pid => start_command({ err => $err }, $self->in_dir($self->kvctl_words(@args))) };
}

sub end_tool
{
	my ($self, $tool, $signal) = @_;
	kill $signal, $tool->{pid};
	my $code = Kvd::Test::wait_for($tool->{pid}, 120) // $self->fail("kvctl does not end after SIG$signal");
	$self->tell("after SIG$signal it ends with $code " . (-e $tool->{err} ? slurp($tool->{err}) : ''));
	return $code;
}

sub end_archiver
{
	my ($self, $signal) = @_;
	$self->end_tool(delete $self->{archiver}, $signal) if $self->{archiver};
	return;
}

1;

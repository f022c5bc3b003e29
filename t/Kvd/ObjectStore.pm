package Kvd::ObjectStore;

=head1 NAME

Kvd::ObjectStore - an S3 server on the loopback, and a configuration of rclone that leads only there

=head1 SYNOPSIS

  Kvd::ObjectStore::isolate($dir);            # before any rclone runs
  my $s3 = Kvd::ObjectStore->start($dir, reader => [qw(Read List)]);
  $s3->remote('s3');                          # all permissions
  $s3->remote('reader', user => 'reader', port => $proxy->port('s3'));
  rclone('lsf', 's3:bucket');

=head1 DESCRIPTION

The server is SeaweedFS. C<program> finds C<weed> and C<rclone> in PATH, or where F<src/tools/test_deps s3> puts them.
C<isolate> takes all settings of rclone, AWS and proxies out of the environment, and names an empty configuration, to
which C<add_remote> and C<remote> add. Each remote has fixed keys, so rclone asks no other address for credentials.

=cut

use strict;
use warnings;
use Exporter 'import';
use File::Basename qw(dirname);
use File::Path qw(make_path);
use File::Temp qw(tempdir);
use IO::Socket::INET;
use JSON::PP qw(encode_json);
use Kvd::Test;

our @EXPORT = qw(rclone);

my $cache = ($ENV{XDG_CACHE_HOME} || ($ENV{HOME} // '') . '/.cache') . '/kvd-test/object-store/bin';
my ($config, @servers);
my $main = $$;

END {
	local $?;
	if ($$ == $main) { kill 'KILL', $_ and waitpid $_, 0 for @servers }
}

sub program
{
	my ($name) = @_;
	return (grep { -x } map {"$_/$name"} split(/:/, $ENV{PATH}), $cache)[0];
}

sub isolate
{
	my ($dir) = @_;
	delete @ENV{ grep {/^(RCLONE_|AWS_|WEED_)|_proxy$/i} keys %ENV };
	$ENV{GOGC} = 400;    # each start of rclone would spend a third of its time on collecting garbage
	$ENV{PATH} .= ':' . dirname(program('rclone'));
	spew($config = $ENV{RCLONE_CONFIG} = "$dir/rclone.conf", '');
	return;
}

sub add_remote
{
	my ($name, %settings) = @_;
	spew($config, slurp($config) . "[$name]\n" . join '', map {"$_ = $settings{$_}\n"} sort keys %settings);
	return;
}

sub rclone
{
	my $r = run_command('rclone', @_);
	die "rclone @_: $r->{code} $r->{err}" if $r->{code} != 0;
	return $r->{out};
}

# %users: further users, and their permissions. It returns at once; wait_ready waits.
sub start
{
	my ($class, $dir, %users) = @_;
	my %port = map { $_ => keep_port() } map { ("$_.port", "$_.port.grpc") } qw(master volume filer s3);
	my $sockets = tempdir(CLEANUP => 1, DIR => '/tmp');    # the path of a socket has to be short
	$users{admin} = [qw(Admin Read Write List)];
	make_path("$dir/weed");
	spew("$dir/users.json", encode_json({ identities => [ map {
		{ name => $_, actions => $users{$_}, credentials => [ { accessKey => $_, secretKey => "secret-of-$_" } ] }
	} sort keys %users ] }));
	push @servers, start_command({ err => "$dir/weed.log" }, program('weed'), '-logtostderr', 'server',
		"-dir=$dir/weed", "-filer.localSocket=$sockets/filer", "-s3.localSocket=$sockets/s3",
		qw(-ip=127.0.0.1 -ip.bind=127.0.0.1 -master.telemetry=false -master.peers=none -master.volumeSizeLimitMB=1024),
		qw(-volume.max=100 -volume.minFreeSpace=0 -filer -s3 -s3.port.iceberg=0), "-s3.config=$dir/users.json",
		map {"-$_=$port{$_}"} sort keys %port);
	return bless { port => $port{'s3.port'}, log => "$dir/weed.log" }, $class;
}

sub port { return $_[0]{port} }

sub remote
{
	my ($self, $name, %o) = @_;
	my $user = $o{user} // 'admin';
	return add_remote($name, type => 's3', provider => 'SeaweedFS', env_auth => 'false', region => 'us-east-1',
		access_key_id => $user, secret_access_key => "secret-of-$user", no_check_bucket => $o{user} ? 'true' : 'false',
		endpoint => 'http://127.0.0.1:' . ($o{port} // $self->{port}));
}

# A request of the administrator that rclone cannot make. It needs curl.
sub put
{
	my ($self, $path, @options) = @_;
	my $r = run_command(qw(curl -sSf -X PUT --aws-sigv4 aws:amz:us-east-1:s3 --user admin:secret-of-admin),
		qw(-H x-amz-content-sha256:UNSIGNED-PAYLOAD), @options, "http://127.0.0.1:$self->{port}/$path");
	return $r->{code} == 0 || die "PUT $path: $r->{err}";
}

# Until an object can be written into this bucket, such as "s3:bucket".
sub wait_ready
{
	my ($self, $bucket) = @_;
	my $why = sub { "the S3 server (see $self->{log})" };
	poll_until(sub { IO::Socket::INET->new("127.0.0.1:$self->{port}") }, 120, $why);
	poll_until(sub { run_command({ stdin => 'x' }, 'rclone', 'rcat', "$bucket/ready")->{code} == 0 }, 120, $why);
	return $self;
}

1;

package Kvd::Guest;

=head1 NAME

Kvd::Guest - a Debian machine under qemu, without a way out, on which the manual's recipes run

=head1 SYNOPSIS

  my $guest = Kvd::Guest->start;
  my $out = $guest->ok('the image is built', recipe('doc/install.md', 'docker build'));
  $guest->stop;

=head1 DESCRIPTION

The guest's disk is made once, in F<~/.cache/kvd-test/guest>, and each start begins with that state. F</input> in it has
kvd's programs in F<bin>, the folder F<contrib>, and the C<files> that C<start> names. C<drives> are further disks.

C<recipe(PAGE, TEXT)> is the first block of code on a page that contains the text. C<run> gives lines to C<bash -e> as
root, and returns what C<run_command> does. C<ok> tests that they succeed, and returns their output. C<until> repeats
them until they succeed.

Without KVM the guest is emulated, and some twenty times slower. C<%Kvd::Guest::SETTINGS> suit that.

=cut

use strict;
use warnings;
use Cwd qw(abs_path);
use Digest::MD5 qw(md5_hex);
use Exporter 'import';
use File::Basename qw(dirname);
use File::Path qw(make_path remove_tree);
use List::Util qw(uniq);
use Test::More ();
use Kvd::Test;

our @EXPORT = qw(recipe on_host $TREE $CACHE);
our $TREE = abs_path(dirname(__FILE__) . '/../..');
our $CACHE = ($ENV{XDG_CACHE_HOME} // "$ENV{HOME}/.cache") . '/kvd-test';
our %SETTINGS = (election_timeout => '5s', memory => '256MB', wal_segment_size => '4MB', wal_spare_segments => 1);

use constant PATIENCE_S => 1200;

my $IMAGE = "$CACHE/guest";

sub recipe
{
	my ($page, $text) = @_;
	my @blocks = slurp("$TREE/$page") =~ /^```\w+\n(.*?)^```|\n\n((?: {4}\N*\n)+)/msg;
	my ($block) = grep { defined && index($_, $text) >= 0 } @blocks or die "$page has no recipe with $text\n";
	return $block =~ /\A {4}/ ? $block =~ s/^ {4}//mgr : $block;
}

sub on_host
{
	my (@command) = @_;
	my $r = run_command({ timeout => 3 * PATIENCE_S }, @command);
	return $r->{code} == 0 ? $r->{out} : die "@command has failed: " . substr("$r->{out}$r->{err}", -2000) . "\n";
}

# The first start loads the base image of containers, which takes long.
sub make_image
{
	my ($class) = @_;
	my @lists = slurp("$TREE/contrib/container/Containerfile") =~ /--no-install-recommends \\\n(.*?) &&/g;
	my @packages = uniq sort 'python3-rq', map {split} @lists;
	my $stamp = "$IMAGE/" . md5_hex(slurp("$TREE/t/deploy/make_guest"), @packages);
	return if -e "$stamp.ready";
	if (!-e "$stamp.made") {
		Test::More::diag("making the guest in $IMAGE, which takes about ten minutes");
		unlink glob "$IMAGE/*.{made,ready}";
		on_host("$TREE/t/deploy/make_guest", $IMAGE, @packages);
		spew("$stamp.made", '');
	}
	my $self = $class->boot(keeps_changes => 1);
	$self->must('systemctl start docker', 'docker import /root/base.tar debian:stable-slim',
		'docker save debian:stable-slim | ctr -n k8s.io images import --local -', 'systemctl stop docker containerd');
	$self->run('poweroff');
	Kvd::Test::wait_for($self->{pid}, PATIENCE_S) // die "the guest does not stop\n";
	return spew("$stamp.ready", '');
}

sub make_input
{
	my (@files) = @_;
	my $input = test_dir() . '/input';
	make_path("$input/bin");
	on_host(qw(install -s), (map { kvd_bin($_) } qw(kvd kvctl kvd-redis-server)), "$input/bin");
	on_host(qw(cp -rL), "$TREE/contrib", @files, $input);
	on_host(qw(mkfs.ext4 -q -F -d), $input, "$input.disk", '2G');
	remove_tree($input);
	return "file=$input.disk,readonly=on";
}

sub start
{
	my ($class, %o) = @_;
	$class->make_image;
	my $self = $class->boot(drives => [ make_input(@{ $o{files} }), @{ $o{drives} // [] } ]);
	$self->must('mkdir /input', 'mount -r /dev/vdb /input');
	return $self;
}

# Some virtual machines have the device without the processor's support, and a guest then hangs as it boots.
sub has_kvm { return -w '/dev/kvm' && slurp('/proc/cpuinfo') =~ /\b(?:vmx|svm)\b/ }

sub boot
{
	my ($class, %o) = @_;
	my $self = bless { port => keep_port(), log => test_dir() . '/guest.log' }, $class;
	my @drives = ("file=$IMAGE/disk,cache=unsafe" . ($o{keeps_changes} ? '' : ',snapshot=on'), @{ $o{drives} // [] });
	$self->{pid} = start_command({ out => $self->{log}, err => $self->{log} }, 'qemu-system-x86_64',
		has_kvm() ? qw(-accel kvm -cpu host -smp 2) : qw(-accel tcg -cpu Nehalem -smp 1),
		qw(-m 4096 -nodefaults -display none -device virtio-rng-pci), '-serial', "file:$self->{log}.console",
		'-kernel', "$IMAGE/kernel", '-initrd', "$IMAGE/initrd",
		'-append', 'root=/dev/vda rw console=ttyS0 quiet net.ifnames=0 mitigations=off norandmaps apparmor=0 audit=0',
		'-nic', "user,model=virtio-net-pci,restrict=on,hostfwd=tcp:127.0.0.1:$self->{port}-:22",
		map { ('-drive', "$_,format=raw,if=virtio") } @drives);
	$self->connect;
	return $self;
}

sub ssh
{
	my ($self, @options) = @_;
	return (qw(ssh -F none -i), "$IMAGE/key", '-p', $self->{port}, '-S', "$IMAGE/ssh.$self->{port}", @options,
		(map {"-o$_"} qw(BatchMode=yes StrictHostKeyChecking=no UserKnownHostsFile=/dev/null LogLevel=error)),
		qw(-oConnectTimeout=10 root@127.0.0.1));
}

# One connection carries all commands. It ends with the guest.
sub connect
{
	my ($self) = @_;
	return poll_until(sub {
		die 'qemu has ended: ' . slurp($self->{log}) if defined Kvd::Test::wait_for($self->{pid}, -1);
		run_command($self->ssh(qw(-M -N -f)))->{code} == 0;
	}, PATIENCE_S, 'the guest to boot');
}

sub run
{
	my ($self, @lines) = @_;
	my $script = join "\n", 'set -eo pipefail; {', @lines, "} </dev/null\n";
	return run_command({ stdin => $script, timeout => PATIENCE_S }, $self->ssh, 'bash');
}

sub must
{
	my ($self, @lines) = @_;
	my $r = $self->run(@lines);
	return $r->{code} == 0 ? $r->{out} : die "@lines has failed: $r->{out}$r->{err}\n";
}

sub ok
{
	my ($self, $what, @lines) = @_;
	my ($began, $r) = (time, $self->run(@lines));
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	Test::More::is($r->{code}, 0, "$what (" . (time - $began) . ' s)') or Test::More::diag("$r->{out}$r->{err}");
	return $r->{out};
}

sub until
{
	my ($self, @lines) = @_;
	my $r;
	poll_until(sub { ($r = $self->run(@lines))->{code} == 0 or !sleep 2 }, PATIENCE_S / 4,
		sub {"@lines: $r->{out}$r->{err}"});
	return $r->{out};
}

sub write_file { my ($self, $path, $text) = @_; return $self->must("cat >$path <<'END_OF_FILE'\n${text}END_OF_FILE") }

sub reboot
{
	my ($self) = @_;
	$self->run('systemctl stop ssh', 'reboot');
	run_command($self->ssh(qw(-O exit)));
	return $self->connect;
}

# In /root. Compiling would take an hour in the guest, so the programs of the host stand in for the first stage.
sub prepare_docker
{
	my ($self) = @_;
	my $file = slurp("$TREE/contrib/container/Containerfile");
	$file =~ s{^FROM \S+ AS build\n.*?\n\n}{FROM scratch AS build\nCOPY bin /build/bin\n\n}ms or die "no first stage\n";
	$self->must('rm base.tar', 'cp -r /input/bin /input/contrib .', 'systemctl start docker');
	return $self->write_file('contrib/container/Containerfile', $file);
}

sub stop
{
	my ($self) = @_;
	kill 'KILL', $self->{pid};
	waitpid $self->{pid}, 0;
	return;
}

1;

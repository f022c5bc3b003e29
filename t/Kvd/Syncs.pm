package Kvd::Syncs;

=head1 NAME

Kvd::Syncs - tells which of a program's files a power cut could lose

=head1 SYNOPSIS

  run_command(noting_syncs(), kvd_bin('kvctl'), ..., 'backup', $folder);
  is_deeply([ unsynced($folder) ], []);

=head1 DESCRIPTION

C<noting_syncs> is the start of a command. C<unsynced(PATH)> checks a file, or a folder and everything in it, which only
such commands have written. It returns a sentence for each breach of these rules:

=over

=item * A file was synced with the contents that it has now, and before any rename.

=item * Each name was in its folder at the folder's last sync.

=back

=cut

use strict;
use warnings;
use Exporter 'import';
use File::Basename qw(basename dirname);
use File::Find;
use Kvd::Preload;
use Kvd::Test;

our @EXPORT = qw(noting_syncs unsynced);

my @preload;

sub notes { return test_dir() . '/noted_syncs' }

sub noting_syncs
{
	@preload = preload('noted_syncs') if !@preload;
	return @preload, 'KVD_TEST_NOTED_SYNCS=' . notes();
}

sub inode_of { my ($path) = @_; return (lstat $path)[1] // die "cannot find $path: $!\n" }

sub unsynced
{
	my ($top) = @_;
	my (%synced, %renamed_early, @breaches);
	return "$top does not exist" if !-e $top;
	for (split /\n/, slurp(notes())) {
		my ($event, $inode, $state) = split / /, $_, 3;
		$synced{$inode} = $state if $event eq 'synced';
		$renamed_early{"$inode $state"} = 1 if ($synced{$inode} // '') ne $state;
	}
	my $check = sub {
		my $inode = inode_of($_);
		push @breaches, "the name of $_ is not synced"
			if index(($synced{ inode_of(dirname($_)) } // '') . '/', "/$inode " . basename($_) . '/') < 0;
		return if !-f || -z;
		my $state = join ' ', (-s), unpack '%32C*', slurp($_);
		push @breaches, "the contents of $_ are not synced" if ($synced{$inode} // '') ne $state;
		push @breaches, "$_ was renamed before its sync" if $renamed_early{"$inode $state"};
	};
	find({ wanted => $check, no_chdir => 1 }, $top);
	return @breaches;
}

1;

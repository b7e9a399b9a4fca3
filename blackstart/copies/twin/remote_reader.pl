# The same reader as remote_reader.py, for hosts that have only perl-base.
use strict;
use Fcntl qw(O_RDONLY O_DIRECT);

my ($chunk, @paths) = @ARGV;
my @may_grow = map { s/^\+// } @paths;
my @disks = map {
    my $disk;
    sysopen($disk, $_, O_RDONLY | O_DIRECT) or (-f $_ and sysopen($disk, $_, O_RDONLY))
        or die "$_: $!\n";
    $disk
} @paths;
my $has_md5 = eval { require Digest::MD5 };
binmode STDIN;
binmode STDOUT;
$| = 1;
open(my $boot, '<', '/proc/sys/kernel/random/boot_id') or die "boot_id: $!\n";
print "\nblackstart-reader " . <$boot>;

# O_DIRECT needs an aligned address, so each read goes to an offset in a buffer that never moves.
my $buffer = '';
vec($buffer, (1 << 20) + 8192, 8) = 0;
while (read(STDIN, my $request, 14) == 14) {
    my ($operation, $disk, $length, $high, $low) = unpack('a C N N N', $request);
    my $skip = 4096 - unpack('L!', pack('p', $buffer)) % 4096;
    $! = 0;
    my ($offset, $count) = ($high * 4294967296 + $low, 0);
    if ($offset < sysseek($disks[$disk], 0, 2)) {
        sysseek($disks[$disk], $offset, 0);
        $count = sysread($disks[$disk], $buffer, $length, $skip);
    }
    if ($may_grow[$disk] and defined $count and $count < $length) {
        vec($buffer, $skip + $length, 8) = 0;
        substr($buffer, $skip + $count, $length - $count) = "\0" x ($length - $count);
        $count = $length;
    }
    my ($kind, $reply);
    if (!defined $count or $count != $length) {
        ($kind, $reply) = ('E', "$!" || 'short read');
    } elsif ($operation eq 'H' and $has_md5) {
        ($kind, $reply) = ('H', '');
        for (my $at = 0; $at < $length; $at += $chunk) {
            $reply .= Digest::MD5::md5(substr($buffer, $skip + $at, $chunk));
        }
    } else {
        ($kind, $reply) = ('D', substr($buffer, $skip, $length));
    }
    print pack('a N', $kind, length $reply) . $reply;
}

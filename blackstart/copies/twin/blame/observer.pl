# Runs in a twin, never on a real host. Records the packets of some control groups, and which of
# some missing paths are followed, until the file DIRECTORY/stop exists. Needs only perl-base.
#
# Arguments: DIRECTORY SECONDS, then any number of "cgroup=PATH" and "path=PATH".
# Output: "watching N" and "planted PATH", "ready", "packet N OUTGOING HEX", "followed PATH", "end".
use strict;
use POSIX ();

my ($directory, $seconds, @arguments) = @ARGV;
my @cgroups = map { /^cgroup=(.*)/s } @arguments;
my @paths = map { /^path=(.*)/s } @arguments;
my $stop = 0;
$SIG{$_} = sub { $stop = 1 } for qw(TERM INT HUP);
$| = 1;

# --- Packets. A BPF program on each control group copies the start of each packet to a queue.

my ($MAP_CREATE, $PROG_LOAD, $MAP_POP, $LINK_CREATE) = (0, 5, 21, 28);
my ($SNAP, $SIZE, $MOST_PACKETS) = (312, 320, 500);
my $syscall = length(pack 'P', undef) == 8 && { x86_64 => 321, aarch64 => 280 }->{ (POSIX::uname)[4] };

sub bpf {
    my ($command, $attributes) = @_;
    return $syscall ? syscall($syscall, $command + 0, $attributes, length $attributes) : -1;
}
sub op { my ($code, $to, $from, $offset, $value) = @_; pack 'CCsl', $code, $from << 4 | $to, $offset, $value }

my $queue = bpf($MAP_CREATE, pack 'L4', 22, 0, $SIZE, 8192);    # BPF_MAP_TYPE_QUEUE

sub program {
    my ($tag) = @_;
    return join '',
        (map { op(0x7a, 10, 0, -8 * $_, 0) } 1 .. $SIZE / 8),    # clear the record on the stack
        op(0x62, 10, 0, -$SIZE, $tag),                           # record.tag = tag
        op(0x61, 4, 1, 0, 0),                                    # r4 = skb->len
        op(0xb5, 4, 0, 1, $SNAP), op(0xb7, 4, 0, 0, $SNAP),      # r4 = min(r4, SNAP)
        op(0xa5, 4, 0, 10, 1),                                   # if r4 < 1, goto pass
        op(0xb7, 2, 0, 0, 0),                                    # r2 = 0
        op(0xbf, 3, 10, 0, 0), op(0x07, 3, 0, 0, -$SNAP),        # r3 = record.packet
        op(0x85, 0, 0, 0, 26),                                   # bpf_skb_load_bytes(skb, r2, r3, r4)
        op(0x18, 1, 1, 0, $queue), op(0, 0, 0, 0, 0),            # r1 = queue
        op(0xbf, 2, 10, 0, 0), op(0x07, 2, 0, 0, -$SIZE),        # r2 = record
        op(0xb7, 3, 0, 0, 0), op(0x85, 0, 0, 0, 87),             # bpf_map_push_elem(r1, r2, 0)
        op(0xb7, 0, 0, 0, 1), op(0x95, 0, 0, 0, 0);              # pass: return 1
}

sub make_directories {
    my ($path, @made) = ('');
    for my $name (grep { length } split m{/}, shift) {
        $path .= "/$name";
        unshift @made, $path if !-d $path and mkdir $path;
    }
    return @made;
}

# systemd and the container engines reuse a control group that exists. They remove it when its
# processes have ended, so only one start is recorded.
sub watch {
    my ($number, $cgroup) = @_;
    my ($root) = grep { -e "$_/cgroup.controllers" } '/sys/fs/cgroup', '/sys/fs/cgroup/unified';
    return 0 unless $root and $cgroup and $queue >= 0;
    make_directories("$root$cgroup");
    my $target = POSIX::open("$root$cgroup", POSIX::O_RDONLY) // return 0;
    for my $outgoing (0, 1) {    # BPF_CGROUP_INET_INGRESS and BPF_CGROUP_INET_EGRESS
        my ($code, $license) = (program(2 * $number + $outgoing), '');
        my $type = 8;            # BPF_PROG_TYPE_CGROUP_SKB
        my $program = bpf($PROG_LOAD, pack 'LLPp', $type, length($code) / 8, $code, $license);
        return 0 if $program < 0 or bpf($LINK_CREATE, pack 'L4', $program, $target, $outgoing, 0) < 0;
    }
    return 1;
}

my (%seen, %count);
vec(my $record, $SIZE - 1, 8) = 0;

# Prints one packet for each handshake, UDP flow and DNS question.
sub drain {
    for (1 .. 8192) {
        last if $queue < 0 or bpf($MAP_POP, pack 'Lx12P', $queue, $record) < 0;
        my ($tag, $packet) = unpack 'Lx4a*', $record;
        my ($protocol, $addresses, $payload) =
            ord($packet) >> 4 == 4
            ? unpack('x9Cx2a8@' . 4 * (ord($packet) & 15) . 'a*', $packet)
            : unpack('x6Cxa32a*', $packet);
        my ($from, $to, $flags) = unpack 'nnx9C', $payload;
        next if $protocol == 6 and not $flags & 2;
        my $port = $protocol != 6 && $protocol != 17 ? 0 : $tag & 1 ? $to : $from;
        # Docker redirects the queries for its resolver to a random port.
        my $is_dns = $port == 53 || ($tag & 1 && substr($addresses, 4) eq "\x7f\0\0\x0b");
        my $question = $protocol == 17 && $is_dns ? substr $payload, 10 : '';
        next if $seen{"$tag $protocol $addresses $port $question"}++ or $count{$tag}++ > $MOST_PACKETS;
        printf "packet %d %d %s\n", $tag >> 1, $tag & 1, unpack 'H*', $packet;
    }
}

# --- Paths. A dangling symbolic link behaves like a missing file, but following it changes its
# access time. The second link is on a tmpfs, because the first may be on a noatime mount.

my (@undo, %wires);

sub set_aside {
    my ($path) = @_;
    rename $path, "$path.blackstart" or return 0;
    unshift @undo, sub { rename "$path.blackstart", $path };
    return 1;
}

sub plant {
    my ($number, $path) = @_;
    for my $made (reverse make_directories($path =~ s{/[^/]*$}{}r)) { unshift @undo, sub { rmdir $made } }
    return if lstat $path and not(-c $path and set_aside($path));
    symlink "$path.blackstart", "$directory/$number" and symlink "$directory/$number", $path or return;
    unshift @undo, sub { unlink $path if -l $path };
    $wires{$path} = [map { [$_, (lstat)[8]] } $path, "$directory/$number"];
    print "planted $path\n";
}

watch($_, $cgroups[$_]) and print "watching $_\n" for 0 .. $#cgroups;
plant($_, $paths[$_]) for 0 .. $#paths;
# Without these sockets, glibc sends its DNS queries from the service's own process.
set_aside($_) for qw(/run/systemd/resolve/io.systemd.Resolve /run/nscd/socket /run/avahi-daemon/socket);
select undef, undef, undef, 1.1 if %wires;    # lstat has a resolution of one second
print "ready\n";

my $deadline = time + $seconds;
until ($stop or -e "$directory/stop" or time > $deadline) {
    drain();
    select undef, undef, undef, 0.1;
}
drain();
for my $path (sort keys %wires) {
    print "followed $path\n" if grep { (lstat $_->[0])[8] > $_->[1] } @{ $wires{$path} };
}
$_->() for @undo;
print "end\n";

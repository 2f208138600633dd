import {
  type ChildProcess,
  execFileSync,
  type SpawnOptions,
  spawn,
  spawnSync,
} from 'node:child_process';
import { once } from 'node:events';
import { openSync, readlinkSync } from 'node:fs';
import type { LocalAddress } from '../../../lib/util/free-ports.ts';
import { type CommandLine, Network } from './network.ts';
import { CLIENTS, type Rule } from './rules.ts';

/** The last byte of an address is the number of its host. In a /16 network, it may be 0. */
const PREFIX = '10.77.1.';
const SUBNET = '10.77.0.0/16';
/** Calls the ioctl TUNSETIFF on descriptor 3, with IFF_TUN and IFF_NO_PI. Node.js has no `ioctl`. */
const CREATE_DEVICE =
  'open T, "+<&=3"; $r = pack "Z16 s x22", shift, 0x1001; ioctl T, 0x400454ca, $r or die $!';
/** The same with IFF_VNET_HDR, and then TUNSETOFFLOAD with TUN_F_CSUM and TUN_F_TSO4. */
const CREATE_OFFLOADING_DEVICE = `${CREATE_DEVICE.replace('0x1001', '0x5001')}; ioctl T, 0x400454d0, 3 or die $!`;

export const ISOLATION_NEEDS = 'root on Linux, /dev/net/tun, util-linux, iproute2 and Perl';

/**
 * Returns a command that runs `line` in namespaces of its own. The kernel removes them, with all their
 * processes, devices and files in /dev/shm, when `line` or the caller ends, even by SIGKILL.
 */
export function isolate(line: CommandLine): CommandLine {
  const setUp = `ip link set lo up
    mount -t tmpfs none /dev/shm
    TEST_NAMESPACE=$(readlink /proc/self/ns/net) "$@"`;
  const unshare = ['unshare', '--map-root-user', '--net', '--pid', '--kill-child', '--mount-proc'];
  return ['setpriv', '--pdeathsig', 'KILL', ...unshare, 'sh', '-ec', setUp, 'sh', ...line];
}

export function canIsolate(): boolean {
  const [program, ...args] = isolate(['sh', '-c', 'perl -e 1 <> /dev/net/tun']);
  return spawnSync(program, args).status === 0;
}

export function isIsolated(): boolean {
  const namespace = process.env['TEST_NAMESPACE'];
  return namespace !== undefined && namespace === readlinkSync('/proc/self/ns/net');
}

/**
 * Gives each host a network namespace, and carries the IP packets between them. TCP's handshakes,
 * windows, retransmissions and keepalives are therefore real. A process can have one at a time.
 */
export class PacketNetwork extends Network {
  /** The processes that keep the namespaces of the hosts alive. */
  readonly #holders = new Map<number, ChildProcess>();
  #offloads = false;

  /**
   * With `offloads`, TCP segments travel in bundles of up to 64 kB. That saves most of the CPU time
   * of a bulk transfer, but a rule then treats each bundle as one packet.
   */
  static async open({ offloads = false } = {}): Promise<PacketNetwork> {
    if (!isIsolated()) {
      throw new Error('a PacketNetwork needs its own namespace; use packetTest or isolate');
    }
    const network = new PacketNetwork(new URL('./packet-thread.js', import.meta.url));
    network.#offloads = offloads;
    await network.#connect(CLIENTS);
    return network;
  }

  /** Adds a host with a number from 1 to 255, and returns its IP address. */
  async addHost(host: number): Promise<string> {
    const holder = spawn('unshare', ['--net', 'sh', '-c', 'echo; exec cat']);
    this.#holders.set(host, holder);
    await once(holder.stdout, 'data');
    await this.#connect(host);
    return `${PREFIX}${host}`;
  }

  async addNode(address: LocalAddress): Promise<LocalAddress> {
    const ip = await this.addHost(address.id);
    return JSON.parse(JSON.stringify(address).replaceAll('127.0.0.1', ip));
  }

  spawn(host: number, line: CommandLine, options: SpawnOptions = {}): ChildProcess {
    return spawn('nsenter', ['--net', '--target', this.#findPid(host), ...line], options);
  }

  /** Returns the time since the first SYN that `host` sent after the previous call, or NaN. */
  takeMsSinceDial(host: number): Promise<number> {
    return this.call('takeMsSinceDial', host);
  }

  override async close(): Promise<void> {
    await super.close();
    for (const holder of this.#holders.values()) holder.kill();
  }

  protected supports({ only, outage = 'cut' }: Rule): boolean {
    return only !== 'dialed' && outage === 'cut';
  }

  #findPid(host: number): string {
    const pid = host === CLIENTS ? process.pid : this.#holders.get(host)?.pid;
    if (pid === undefined) throw new Error(`there is no host ${host}; call addHost first`);
    return `${pid}`;
  }

  /** The thread owns the descriptor of the device, and removes the device by closing it. */
  async #connect(host: number): Promise<void> {
    const [fd, device, pid] = [openSync('/dev/net/tun', 'r+'), `host${host}`, this.#findPid(host)];
    const script = this.#offloads ? CREATE_OFFLOADING_DEVICE : CREATE_DEVICE;
    execFileSync('perl', ['-e', script, device], { stdio: ['ignore', 'pipe', 'pipe', fd] });
    execFileSync('ip', ['link', 'set', device, 'netns', pid]);
    // A fixed congestion control keeps results comparable between computers.
    const input = `link set lo up
      address add ${PREFIX}${host} dev ${device}
      link set ${device} up txqueuelen 10000
      route add ${SUBNET} dev ${device} congctl cubic\n`;
    execFileSync('nsenter', ['--net', '--target', pid, 'ip', '-batch', '-'], { input });
    await this.call('addDevice', host, fd, this.#offloads);
  }
}

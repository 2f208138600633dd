/** The thread behind `PacketNetwork`. It routes IPv4 packets by the last byte of their destination. */
import { writeSync } from 'node:fs';
import { Socket, type SocketConstructorOpts } from 'node:net';
import { serve, sleepUntil } from './network.ts';
import { type Rule, Shaper } from './rules.ts';

type PipeBinding = { Pipe: new (type: number) => { open(fd: number): void } };

const MTU = 1500;
/** The first byte of an IPv4 header without options. */
const IPV4 = 0x45;
const DESTINATION_OFFSET = 19;

// Node.js has no public way to poll a device.
const { Pipe } = (process as unknown as { binding(name: string): PipeBinding }).binding(
  'pipe_wrap',
);
const shaper = new Shaper();
const devices = new Map<number, number>();
/** The delivery of the last packet on each link, which the next one must not overtake. */
const deliveries = new Map<string, Promise<void>>();

function carry(from: number, packet: Buffer): void {
  const link = { from, to: packet.readUInt8(DESTINATION_OFFSET) };
  const [device, now] = [devices.get(link.to), performance.now()];
  if (packet[0] !== IPV4 || device === undefined || shaper.dropsPacket(link, now)) return;
  const { dueAt } = shaper.schedule(link, packet.length, now);
  const deliver = async (previous?: Promise<void>): Promise<void> => {
    await previous;
    await sleepUntil(dueAt);
    writeSync(device, packet);
  };
  const key = `${from} ${link.to}`;
  deliveries.set(key, deliver(deliveries.get(key)));
}

serve({
  addDevice(host: number, fd: number): void {
    devices.set(host, fd);
    const handle = new Pipe(0);
    handle.open(fd);
    // Each read returns one packet.
    const buffer = Buffer.alloc(MTU);
    const callback = (length: number): void => carry(host, Buffer.from(buffer.subarray(0, length)));
    new Socket({ handle, onread: { buffer, callback } } as SocketConstructorOpts).resume();
  },
  setRule: (id: number, rule: Rule | null): void => shaper.setRule(id, rule),
});

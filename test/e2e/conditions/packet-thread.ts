/** The thread behind `PacketNetwork`. It routes IPv4 packets by the last byte of their destination. */
import { writeSync } from 'node:fs';
import { Socket, type SocketConstructorOpts } from 'node:net';
import { serve, sleepUntil } from './network.ts';
import { type Rule, Shaper } from './rules.ts';

type PipeBinding = { Pipe: new (type: number) => { open(fd: number): void } };

/** A device that offloads puts this header before each packet. */
const OFFLOAD_HEADER_BYTES = 10;
const FRAME_BYTES_MAX = OFFLOAD_HEADER_BYTES + 2 ** 16;
/** The first byte of an IPv4 header without options. */
const IPV4 = 0x45;
const DESTINATION_OFFSET = 19;
const TCP_FLAGS_OFFSET = 33;
const SYN = 2;

// Node.js has no public way to poll a device.
const { Pipe } = (process as unknown as { binding(name: string): PipeBinding }).binding(
  'pipe_wrap',
);
const shaper = new Shaper();
const devices = new Map<number, number>();
/** The delivery of the last packet on each link, which the next one must not overtake. */
const deliveries = new Map<string, Promise<void>>();
const dialedAt = new Map<number, number>();

function carry(from: number, frame: Buffer, offloads: boolean): void {
  const packet = offloads ? frame.subarray(OFFLOAD_HEADER_BYTES) : frame;
  const link = { from, to: packet.readUInt8(DESTINATION_OFFSET) };
  const [device, now] = [devices.get(link.to), performance.now()];
  if (packet[0] !== IPV4 || device === undefined || shaper.dropsPacket(link, now)) return;
  if (packet[TCP_FLAGS_OFFSET] === SYN && !dialedAt.has(from)) dialedAt.set(from, now);
  const { dueAt } = shaper.schedule(link, packet.length, now);
  const deliver = async (previous?: Promise<void>): Promise<void> => {
    await previous;
    await sleepUntil(dueAt);
    writeSync(device, frame);
  };
  const key = `${from} ${link.to}`;
  deliveries.set(key, deliver(deliveries.get(key)));
}

serve({
  addDevice(host: number, fd: number, offloads: boolean): void {
    devices.set(host, fd);
    const handle = new Pipe(0);
    handle.open(fd);
    // Each read returns one packet.
    const buffer = Buffer.alloc(FRAME_BYTES_MAX);
    const callback = (length: number): boolean => {
      carry(host, Buffer.from(buffer.subarray(0, length)), offloads);
      return true;
    };
    new Socket({
      handle,
      onread: { buffer, callback },
    } as unknown as SocketConstructorOpts).resume();
  },
  takeMsSinceDial(host: number): number {
    const ms = performance.now() - (dialedAt.get(host) ?? Number.NaN);
    dialedAt.delete(host);
    return ms;
  },
  setRule: (id: number, rule: Rule | null): void => shaper.setRule(id, rule),
});

import { type ConfirmChannel, connect } from 'amqplib';
import { abort, type Driver } from './driver.ts';

/** Uses quorum queues with publisher confirms. */
export async function useAmqplib(url: string): Promise<Driver> {
  const connection = (await connect(url, { noDelay: true })).on('error', abort);
  const channels = new Map<string, Promise<ConfirmChannel>>();
  const open = (queue: string): Promise<ConfirmChannel> =>
    channels.getOrInsertComputed(queue, async () => {
      const channel = await connection.createConfirmChannel();
      await channel.assertQueue(queue, { durable: true, arguments: { 'x-queue-type': 'quorum' } });
      return channel;
    });
  const deleteQueue = async (queue: string): Promise<unknown> =>
    (await open(queue)).deleteQueue(queue);
  return {
    async publish(queue, value) {
      const [channel, content] = [await open(queue), Buffer.from(JSON.stringify(value))];
      await new Promise<void>((resolve, reject) => {
        const onConfirm = (error: unknown): void => (error ? reject(error) : resolve());
        channel.sendToQueue(queue, content, { persistent: true }, onConfirm);
      });
    },
    async work(queue, concurrency, onValue) {
      const channel = await open(queue);
      await channel.prefetch(concurrency);
      await channel.consume(queue, (message) => {
        if (message === null) return;
        onValue(JSON.parse(message.content.toString()));
        channel.ack(message);
      });
      return () => deleteQueue(queue);
    },
    deleteQueue,
  };
}

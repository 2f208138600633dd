/**
 * An adapter for Socket.IO 4.8, which makes rooms, acknowledgements and `fetchSockets` work across
 * replicas. Call `await io.close()` before `node.stop()`, so that the others stop waiting for this one.
 *
 *     const io = new Server(httpServer, { adapter: createAdapter(node.client) });
 *
 * As with the Redis adapter, HTTP long-polling needs sticky sessions, and a broadcast can be lost
 * in a failure. There is no connection state recovery, because messages are not stored.
 */
import { createHash } from 'node:crypto';
import { ClusterAdapterWithHeartbeat } from 'socket.io-adapter';

/** A browser can choose the name of a dynamic namespace, which may not be a valid channel name. */
const hash = (namespace) => createHash('sha256').update(namespace).digest('hex');

export function createAdapter(client, { name = 'socket.io', onError = console.error } = {}) {
  return class RaftmqAdapter extends ClusterAdapterWithHeartbeat {
    #channel = client.channel(`${name}/${hash(this.nsp.name)}`);
    // A lost message may have announced a replica, so this asks all of them to announce themselves.
    #messages = this.#channel.subscribe({ onGap: () => super.init() });
    #lastSend;

    init() {
      this.#receive().catch(onError);
    }

    async #receive() {
      await this.#messages.ready;
      super.init();
      for await (const message of this.#messages) {
        try {
          this.onMessage(message);
        } catch (error) {
          onError(error); // A listener for `serverSideEmit` that throws must not end the loop.
        }
      }
    }

    doPublish(message) {
      // Socket.IO would ignore the error.
      this.#lastSend = this.#channel.send(message).catch(onError);
      return this.#lastSend;
    }

    /** The other replicas ignore a response to a request that they did not make. */
    doPublishResponse(_requester, response) {
      return this.doPublish(response);
    }

    async close() {
      this.#messages.close();
      super.close();
      await this.#lastSend;
    }
  };
}

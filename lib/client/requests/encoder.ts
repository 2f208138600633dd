import { FastRequestEncoder } from '../../protocol/client/fast-request.ts';
import {
  encodeRequest,
  type RequestRouting,
  TIMEOUT_MS_DEFAULT,
} from '../../protocol/client/request.ts';
import { RaftmqError } from '../common/error.ts';
import { type Arguments, clientError, describeEncodingError } from '../common/request.ts';
import type { RequestSpec } from './request-spec.ts';

/** Encodes a request when it is submitted, because the caller may change its arguments afterwards. */
export class RequestEncoder {
  readonly #fastPath = new FastRequestEncoder();
  readonly #bytesMax: number;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /** @throws {RaftmqError} With code `BAD_REQUEST` or `TOO_LARGE`. */
  encode(id: number, spec: RequestSpec, args: Arguments, routing: RequestRouting): Uint8Array {
    const frame = this.#pack(id, spec, args, routing);
    if (frame.length <= this.#bytesMax || spec.origin === 'internal') return frame;
    const message = `the request is ${frame.length} bytes, which exceeds requestBytesMax (${this.#bytesMax})`;
    throw clientError(spec.op, 'TOO_LARGE', message);
  }

  #pack(
    id: number,
    { op, timeoutMs, options }: RequestSpec,
    args: Arguments,
    routing: RequestRouting,
  ): Uint8Array {
    try {
      if (options.encode) return options.encode(id, routing.history ?? null);
      if (timeoutMs !== TIMEOUT_MS_DEFAULT) return encodeRequest(id, op, args, timeoutMs, routing);
      return (
        this.#fastPath.encode(id, op, args, routing) ??
        encodeRequest(id, op, args, undefined, routing)
      );
    } catch (reason) {
      if (reason instanceof RaftmqError) throw reason;
      throw clientError(op, 'BAD_REQUEST', describeEncodingError(reason));
    }
  }
}

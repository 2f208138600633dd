import { merge, type Observable } from 'rxjs';
import type { PeerMessage } from '../lib/protocol/peer/envelope.ts';
import type { LoopWorld } from '../lib/server/context.ts';
import { type HeartbeatOutput, SlowLinkDetector } from '../lib/server/peers/slow-link-detector.ts';
import { effect } from './operators/effect.ts';

/** Logs a warning if the link to a voter is too slow for the configured election timeouts. */
export function tellSlowLinks(
  world: Pick<LoopWorld, 'logger' | 'clock'>,
  decided$: Observable<HeartbeatOutput>,
  mail$: Observable<PeerMessage>,
): Observable<never> {
  const detector = new SlowLinkDetector(world);
  return merge(
    decided$.pipe(effect((output) => detector.onOutput(output))),
    mail$.pipe(effect((message) => detector.onMessage(message))),
  );
}

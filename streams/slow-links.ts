import { merge, type Observable } from 'rxjs';
import type { PeerMessage } from '../lib/protocol/peer/envelope.ts';
import type { RaftContext } from '../lib/server/context.ts';
import { type HeartbeatOutput, SlowLinkDetector } from '../lib/server/peers/slow-link-detector.ts';
import { effect } from './operators/effect.ts';

/** Logs a warning if the link to a voter is too slow for the configured election timeouts. */
export function warnAboutSlowLinks(
  context: Pick<RaftContext, 'logger' | 'clock'>,
  output$: Observable<HeartbeatOutput>,
  peerMessage$: Observable<PeerMessage>,
): Observable<never> {
  const detector = new SlowLinkDetector(context);
  return merge(
    output$.pipe(effect((output) => detector.onOutput(output))),
    peerMessage$.pipe(effect((message) => detector.onMessage(message))),
  );
}

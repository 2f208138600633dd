import { Observable } from 'rxjs';
import type { ShutdownSource } from '../../lib/server/common/shutdown-signal.ts';

/** Emits when a graceful shutdown is requested. Never completes. */
export function fromShutdown(shutdown: ShutdownSource): Observable<void> {
  return new Observable((subscriber) => shutdown.subscribe(() => subscriber.next()));
}

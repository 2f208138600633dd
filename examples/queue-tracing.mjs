/**
 * Makes each delivery of a job a span in the trace of its publisher. Both processes must have
 * registered the OpenTelemetry SDK.
 *
 *     await publishTraced(emails, { to: 'ada@example.com' });
 *     emails.work((job) => runTraced(emails, job, handler));
 *
 * A span has the status `ERROR` if its handler throws or calls `fail` or `retry`, or if the job's
 * signal aborts. Because that signal is in use, a handler that returns after the abort does not
 * acknowledge its job. A crash leaves no span.
 *
 * The context is an extra field of the value, so publishers and workers can adopt it in any order.
 * A job without that field, or whose value is not a plain object, starts its own trace. Use plain
 * `publish` for a repeating job, whose runs would otherwise share one trace forever.
 */
import * as otel from '@opentelemetry/api';

export async function publishTraced(queue, value, options) {
  return await inSpan(`send ${queue.name}`, otel.SpanKind.PRODUCER, otel.context.active(), () => {
    const traceContext = {};
    otel.propagation.inject(otel.context.active(), traceContext);
    return queue.publish(
      value?.constructor === Object ? { ...value, traceContext } : value,
      options,
    );
  });
}

export async function runTraced(queue, job, handler) {
  // The active context may be that of the request which started the worker.
  const parent = otel.propagation.extract(otel.ROOT_CONTEXT, Object(job.value).traceContext);
  return await inSpan(`process ${queue.name}`, otel.SpanKind.CONSUMER, parent, async (span) => {
    span.setAttribute('messaging.message.id', String(job.id));
    // A timeout, a shutdown or a lost lease ends the delivery, even if the handler never returns.
    const { signal } = job;
    signal.addEventListener('abort', () => {
      markFailed(span, signal.reason);
      if (span.isRecording()) span.end();
    });
    const fail = (reason) => {
      markFailed(span, reason ?? 'the handler failed the job');
      return job.fail(reason);
    };
    const retry = (options) => {
      markFailed(span, 'the handler retried the job');
      return job.retry(options);
    };
    return await handler({ ...job, signal, fail, retry });
  });
}

function markFailed(span, reason) {
  if (!span.isRecording()) return;
  if (reason instanceof Error) span.recordException(reason);
  span.setStatus({ code: otel.SpanStatusCode.ERROR, message: String(reason) });
}

async function inSpan(name, kind, parent, run) {
  const options = { kind, attributes: { 'messaging.system': 'raftmq' } };
  return await otel.trace
    .getTracer('raftmq')
    .startActiveSpan(name, options, parent, async (span) => {
      try {
        return await run(span);
      } catch (error) {
        markFailed(span, error);
        throw error;
      } finally {
        if (span.isRecording()) span.end();
      }
    });
}

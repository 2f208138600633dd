/** Replaces `@Processor` and `WorkerHost` of @nestjs/bullmq. */
import {
  applyDecorators,
  Injectable,
  Logger,
  type OnApplicationBootstrap,
  type OnModuleDestroy,
  SetMetadata,
} from '@nestjs/common';
import { DiscoveryService } from '@nestjs/core';
import { Client, type Job, type Worker, type WorkOptions } from 'raftmq';

type Options = Omit<WorkOptions, 'onError'>;
type Metadata = { readonly queue: string; readonly options: Options };

const PROCESSOR = Symbol('raftmq processor');
/** These codes mark notices about a job that has not failed. */
const NOTICE_CODES: readonly unknown[] = ['JOB_SUSPECT', 'NOT_STORED'];

/** Makes a provider that extends `WorkerHost` the worker of a queue. */
export function Processor(queue: string, options: Options = {}): ClassDecorator {
  return applyDecorators(Injectable(), SetMetadata(PROCESSOR, { queue, options }));
}

export abstract class WorkerHost<Value = unknown> {
  protected readonly logger = new Logger(this.constructor.name);

  /** Returning completes the job, and throwing retries it. */
  abstract process(job: Job<Value>): Promise<unknown>;

  /** Replaces `@OnWorkerEvent('failed')`. It is called for each failed attempt, but not for a crash. */
  onFailed(job: Job<Value>, error: Error): unknown {
    return this.logger.error(`job ${job.id} failed on attempt ${job.attempt}: ${error.stack}`);
  }

  /** Replaces `@OnWorkerEvent('error')`. It is called for outages, and for notices about a job. */
  onError(error: Error): unknown {
    return this.logger.warn(error.message);
  }
}

/**
 * Runs the processors of all modules. It must be a provider of the root module, which Nest starts last
 * and destroys first, so that a running job can use any other module.
 */
@Injectable()
export class ProcessorRunner implements OnApplicationBootstrap, OnModuleDestroy {
  readonly #workers: Worker[] = [];

  constructor(
    private readonly client: Client,
    private readonly discovery: DiscoveryService,
  ) {}

  onApplicationBootstrap(): void {
    // A Set starts only one worker for a provider that has an alias.
    const hosts = new Set<WorkerHost>();
    for (const provider of this.discovery.getProviders()) {
      if (!(provider.instance instanceof WorkerHost)) continue;
      if (!provider.isDependencyTreeStatic())
        throw new Error(
          `${provider.name} depends on a request; make it and its dependencies singletons`,
        );
      hosts.add(provider.instance);
    }
    for (const host of hosts) this.#workers.push(this.#start(host));
  }

  /** The workers close together, so none keeps taking jobs while another finishes its own. */
  async onModuleDestroy(): Promise<void> {
    await Promise.all(this.#workers.map((worker) => worker.close({ waitMs: 5000 })));
  }

  #start(host: WorkerHost): Worker {
    const metadata: Metadata | undefined = Reflect.getMetadata(PROCESSOR, host.constructor);
    if (!metadata) throw new Error(`${host.constructor.name} has no queue; add @Processor(name)`);
    return this.client.queue(metadata.queue).work((job) => host.process(job), {
      ...metadata.options,
      onError: (error, job) =>
        job && !NOTICE_CODES.includes(error.code) ? host.onFailed(job, error) : host.onError(error),
    });
  }
}

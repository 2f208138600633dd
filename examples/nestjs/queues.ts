/** Replaces `BullModule.registerQueue` and `@InjectQueue` of @nestjs/bullmq. */
import { type DynamicModule, Inject, Module } from '@nestjs/common';
import { Client, type Queue } from 'raftmq';

type Settings = Parameters<Queue['configure']>[0];

export function getQueueToken(name: string): string {
  return `raftmq queue ${name}`;
}

/** Injects a queue that the class's module has registered. */
export function InjectQueue(name: string): PropertyDecorator & ParameterDecorator {
  return Inject(getQueueToken(name));
}

@Module({})
// biome-ignore lint/complexity/noStaticOnlyClass: Nest identifies a module by its class.
export class QueueModule {
  /** The cluster stores the settings for all replicas, so give them in only one module. */
  static registerQueue({ name, ...settings }: { readonly name: string } & Settings): DynamicModule {
    const provide = getQueueToken(name);
    const useFactory = async (client: Client): Promise<Queue> => {
      const queue = client.queue(name);
      if (Object.keys(settings).length > 0) await queue.configure(settings);
      return queue;
    };
    const providers = [{ provide, useFactory, inject: [Client] }];
    return { module: QueueModule, providers, exports: [provide] };
  }
}

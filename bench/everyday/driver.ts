/** What the loads need from a system. Each driver has only the parts that its rows use. */
export type Driver = {
  put(key: string, value: string): Promise<unknown>;
  openQueue?(name: string): Promise<JobQueue>;
  /** Opens a new client, and returns a function that acquires a lock with it and releases it. */
  openLocker?(): Promise<Locker>;
  /** Restarts the embedded node, or connects again to a server that has restarted. */
  restart?(): Promise<void>;
};

export type JobValue = {
  readonly fails?: boolean;
  readonly order?: object;
  readonly text?: string;
};
export type JobOptions = { readonly key?: string; readonly delayMs?: number };
/** The first attempt has the number 1. */
export type JobHandler = (value: JobValue, attempt: number) => Promise<void> | void;
export type Locker = (name: string) => Promise<void>;

export type JobQueue = {
  publish(value: JobValue, options: JobOptions): Promise<unknown>;
  publishAll(values: readonly JobValue[]): Promise<unknown>;
  work(handler: JobHandler, concurrency: number): { close(): Promise<unknown> };
};

export type Settings = Readonly<Record<string, number>>;

/** Selects the driver of an application. `library` is the URL of a build's module. */
export type Backend =
  | {
      readonly kind: 'embedded';
      readonly library: string;
      readonly data: string;
      readonly settings: Settings;
    }
  | { readonly kind: 'cluster'; readonly library: string; readonly endpoints: readonly string[] }
  | { readonly kind: 'redis'; readonly host: string; readonly port: number }
  | { readonly kind: 'etcd'; readonly endpoint: string };

export type BackendOf<Kind extends Backend['kind']> = Extract<Backend, { kind: Kind }>;

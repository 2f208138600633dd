import type { connect } from '../../client/client.ts';
import type { OpenTarget } from './target.ts';
import { type BenchOperation, createValue } from './workload.ts';

/**
 * Loads a target that sends requests through the client library, as an application does.
 *
 * @param libraryUrl the module URL of the library, which may belong to another build.
 */
export async function loadLibraryTarget(libraryUrl: string): Promise<OpenTarget> {
  const library = (await import(libraryUrl)) as { readonly connect: typeof connect };
  return async (endpoint, workload, onComplete) => {
    const { keyFile: keys, secret } = workload;
    const client = library.connect({ endpoints: [endpoint], keys, ...(secret && { secret }) });
    const value = createValue(workload);
    await client.status();
    const execute = async (op: BenchOperation['op'], key: string): Promise<string | null> => {
      if (op === 'put') await client.put(key, value);
      else if (!(await client.get(key)).found) return 'NOT_FOUND';
      return null;
    };
    return {
      send: (requests) => {
        for (const { id, op, key } of requests) {
          execute(op, key).then(
            (failure) => onComplete(id, failure),
            (error) => onComplete(id, error.code ?? 'FAILED'),
          );
        }
      },
      close: () => void client.close(),
    };
  };
}

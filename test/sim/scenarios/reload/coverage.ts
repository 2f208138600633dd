import type { TestRequest } from '../models/kv-driver.ts';
import { CHOICES, DATABASE_OPERATIONS, listArguments } from './requests.ts';

/** The number of times that each feature must be used. */
const USES_MIN = 2;
/** A log prefers a feature until it has been used this often. */
const USES_WANTED = 6;
const SESSION_FIELDS = ['seq', 'acked', 'behind', 'follows', 'fromJob'];

/**
 * Counts the uses of each feature in the table of operations. A feature is an operation, an argument, a
 * value of an enumeration, a step of a `txn`, or a field of a write in a session.
 */
export class OperationCoverage {
  readonly #uses = new Map(listAllFeatures().map((feature) => [feature, 0]));

  /** The features that were used too rarely. */
  get missing(): readonly string[] {
    return [...this.#uses].filter(([, uses]) => uses < USES_MIN).map(([feature]) => feature);
  }

  /** The operation of each feature that a log should prefer. */
  get wantedOperations(): readonly string[] {
    const features = [...this.#uses.keys()].filter((feature) => this.#isWanted(feature));
    return features.map((feature) => feature.split(' ')[0] as string);
  }

  /** Returns whether a request has a feature that a log should prefer. */
  wants(request: TestRequest): boolean {
    return listFeatures(request).some((feature) => this.#isWanted(feature));
  }

  /** Records a read that has succeeded, or a write that has changed the database. */
  record(request: TestRequest): void {
    for (const feature of listFeatures(request))
      this.#uses.set(feature, (this.#uses.get(feature) ?? 0) + 1);
  }

  #isWanted(feature: string): boolean {
    return (this.#uses.get(feature) ?? 0) < USES_WANTED;
  }
}

function listAllFeatures(): readonly string[] {
  const features = [...DATABASE_OPERATIONS].flatMap(([op, { isStep }]) => [
    op,
    ...(isStep ? [`txn step ${op}`] : []),
    ...listArguments(op).flatMap(
      ([name, { type }]) => CHOICES[type]?.map((it) => `${op} ${name}=${it}`) ?? `${op} ${name}`,
    ),
  ]);
  return [...features, ...SESSION_FIELDS.map((name) => `session ${name}`)];
}

function listFeatures(request: TestRequest): readonly string[] {
  const { op } = request;
  const fields = SESSION_FIELDS.filter((name) => name in request).map((name) => `session ${name}`);
  // Every write changes its session, which proves an effect only for the one that does nothing else.
  if (fields.length > 0 && op !== 'get.logged') return fields;
  const steps = [request['then'] ?? [], request['else'] ?? []].flat() as TestRequest[];
  const args = listArguments(op).filter(([name]) => name in request);
  return [
    op,
    ...steps.map((step) => `txn step ${step.op}`),
    ...args.map(([name, { type }]) => `${op} ${name}${CHOICES[type] ? `=${request[name]}` : ''}`),
  ];
}

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { loadAll } from 'js-yaml';

type Probe = { readonly httpGet: { readonly path: string; readonly port: string } };

type Source =
  | { readonly fieldRef: { readonly fieldPath: string } }
  | { readonly secretKeyRef: { readonly name: string; readonly key: string } };

/** The fields of a container specification that the test acts on. */
export type Container = {
  readonly name: string;
  readonly image: string;
  readonly command: readonly string[];
  readonly env: readonly {
    readonly name: string;
    readonly value?: string;
    readonly valueFrom?: Source;
  }[];
  readonly ports: readonly { readonly name: string; readonly containerPort: number }[];
  readonly volumeMounts: readonly [{ readonly mountPath: string }];
  readonly livenessProbe: Probe;
  readonly readinessProbe: Probe;
  readonly lifecycle: { readonly preStop: { readonly exec: Pick<Container, 'command'> } };
};

type PodTemplate = { readonly spec: { readonly containers: readonly [Container] } };

export const NAMESPACE = 'shop';
export const SECRET_REFERENCE = { name: 'raftmq', key: 'secret' };

function readManifest<Spec>(file: string, kind: string) {
  const url = new URL(`../../../../deploy/kubernetes/${file}`, import.meta.url);
  type Manifest = { kind: string; metadata: { name: string }; spec: Spec };
  const manifests = loadAll(readFileSync(url, 'utf8')) as Manifest[];
  const manifest = manifests.find((candidate) => candidate.kind === kind);
  if (!manifest) throw new Error(`${file} contains no ${kind}`);
  return manifest;
}

export function readStatefulSet() {
  type Spec = { serviceName: string; template: PodTemplate };
  const { metadata, spec } = readManifest<Spec>('statefulset.yaml', 'StatefulSet');
  const [container] = spec.template.spec.containers;
  return { name: metadata.name, serviceName: spec.serviceName, container };
}

export function readBackupContainer(): Container {
  type Spec = { jobTemplate: { spec: { template: PodTemplate } } };
  const { spec } = readManifest<Spec>('backup.yaml', 'CronJob');
  return spec.jobTemplate.spec.template.spec.containers[0];
}

/**
 * Resolves the downward API, the Secret and `$(NAME)` references as the kubelet does.
 *
 * @param secret the content of the Secret that docs/kubernetes.md creates.
 */
export function resolveContainer(container: Container, podName: string, secret: string) {
  const fields: Record<string, string> = {
    'metadata.name': podName,
    'metadata.namespace': NAMESPACE,
  };
  const read = (source: Source): string => {
    if ('fieldRef' in source) return fields[source.fieldRef.fieldPath] as string;
    assert.deepEqual(source.secretKeyRef, SECRET_REFERENCE);
    return secret;
  };
  const env: Record<string, string> = {};
  const expand = (text: string): string =>
    text.replace(/\$\$|\$\(([^)]*)\)/g, (match, name) => (name ? (env[name] ?? match) : '$'));
  for (const { name, value = '', valueFrom } of container.env) {
    env[name] = valueFrom ? read(valueFrom) : expand(value);
  }
  return { env, command: container.command.map(expand) };
}

/** The commands of docs/kubernetes.md, and the edits that it asks for. */
import { readFileSync } from 'node:fs';
import { readBlocks } from '../../systemd/recipe.ts';

const PAGE = readFileSync('docs/kubernetes.md', 'utf8');

export const MANUAL = {
  ...readBlocks('Kubernetes', ['install'], PAGE),
  ...readBlocks('Connecting', ['deriveSecret', 'mountSecret', 'forwardPorts'], PAGE),
  ...readBlocks('Upgrading and restarting', ['restart'], PAGE),
  ...readBlocks('Replacing a lost volume', ['replaceVolume'], PAGE),
  ...readBlocks('Enlarging the volumes', ['enlarge'], PAGE),
  ...readBlocks('Backups', ['backUp'], PAGE),
  ...readBlocks('Copying a backup', ['listBackups', 'copyBackup'], PAGE),
  ...readBlocks('Restoring', ['deleteData', 'placePods', 'sendBackup', 'startNodes'], PAGE),
};

export const NODE_PODS = 'pods -l app.kubernetes.io/component=node';

/** Returns a script that replaces text in the StatefulSet, and fails if the text is missing. */
export function editStatefulSet(text: string, replacement: string): string {
  const file = 'deploy/kubernetes/statefulset.yaml';
  return `grep -q '${text}' ${file}; sed -i 's|${text}|${replacement}|' ${file}`;
}

/** Builds the images for containerd on the host, because Docker is very slow under emulation. */
import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { cpSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { readStatefulSet } from '../../kubernetes/manifest.ts';
import { runProgram } from '../program.ts';

export const NEXT_IMAGE = 'raftmq:next';
export const PAUSE_IMAGE = 'pause:1';

type Config = { User?: string; Env?: string[]; Entrypoint?: string[]; Cmd?: string[] };

const PATH = '/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin';

/** Applies the final stage of the Dockerfile to `root`, and returns the image's configuration. */
async function runFinalStage(stage: string, root: string, output: string): Promise<Config> {
  const config = { Env: [`PATH=${PATH}`] } as Config & { Env: string[] };
  for (const line of stage.replaceAll('\\\n', '').split('\n')) {
    const [, instruction, text = ''] = /^(\w+) (.*)/.exec(line) ?? [];
    const [, from, to] = /^COPY --from=build (\S+) (\S+)$/.exec(line) ?? [];
    if (from && to) {
      cpSync(join(output, from), join(root, to), { recursive: true, verbatimSymlinks: true });
    } else if (instruction === 'RUN') await runProgram(['chroot', root, '/bin/sh', '-c', text]);
    else if (instruction === 'USER') config.User = text;
    else if (instruction === 'ENV') config.Env.push(text);
    else if (instruction === 'ENTRYPOINT') config.Entrypoint = JSON.parse(text);
    else if (instruction === 'CMD') config.Cmd = JSON.parse(text);
    else assert.match(line, /^(#|FROM |VOLUME |EXPOSE |$)/, `this check cannot run "${line}"`);
  }
  return config;
}

/** Writes an image of one layer as `docker save` does, and returns its entry in the manifest. */
async function writeImage(archive: string, name: string, files: readonly string[], config: Config) {
  const layer = join(archive, `${name}.tar`);
  await runProgram(['tar', '-cf', layer, ...files]);
  const digest = createHash('sha256').update(readFileSync(layer)).digest('hex');
  const rootfs = { type: 'layers', diff_ids: [`sha256:${digest}`] };
  const image = { architecture: 'amd64', os: 'linux', config, rootfs };
  writeFileSync(join(archive, `${name}.json`), JSON.stringify(image));
  return { Config: `${name}.json`, Layers: [`${name}.tar`] };
}

/** Writes images.tar to the home of the guest. `directory` has the trees `guest`, `base` and `output`. */
export async function buildImages(directory: string, finalStage: string): Promise<void> {
  const [archive, base] = [join(directory, 'images'), join(directory, 'base')];
  mkdirSync(archive);
  const config = await runFinalStage(finalStage, base, join(directory, 'output'));
  const files = ['-C', base, '--exclude=./usr/share', '--exclude=./var/cache', '.'];
  const pause = ['-hC', join(directory, 'guest/usr/bin'), 'catatonit'];
  const manifest = [
    {
      ...(await writeImage(archive, 'raftmq', files, config)),
      RepoTags: [readStatefulSet().container.image, NEXT_IMAGE],
    },
    {
      ...(await writeImage(archive, 'pause', pause, { Entrypoint: ['/catatonit', '-P'] })),
      RepoTags: [PAUSE_IMAGE],
    },
  ];
  writeFileSync(join(archive, 'manifest.json'), JSON.stringify(manifest));
  await runProgram(['sh', '-ec', 'tar -cf ../guest/root/images.tar *; rm *'], { cwd: archive });
}

import assert from 'node:assert/strict';
import { SECRET_FILE } from '../systemd/recipe.ts';
import { type Deployment, NODE, type Step } from './deployment.ts';
import { ADDRESS } from './guest.ts';
import { rejectClient } from './secret-steps.ts';

/** These options follow "Containers" in docs/deployment.md, and add a read-only root. */
const OPTIONS = `--read-only --cap-drop ALL --stop-timeout 15 --ulimit nofile=65536:65536 \
  --ulimit core=1 --publish ${ADDRESS}:7201:7201 --volume data:/var/lib/raftmq \
  --env 'RAFTMQ_LISTEN__HOST=*' \
  --env 'RAFTMQ_NODES=${JSON.stringify([NODE])}' raftmq node --id 1 --auto-join`;
const RUN_CONTAINER = `docker run --detach --name node --env-file ${SECRET_FILE} \
  --log-driver journald --log-opt tag=raftmq ${OPTIONS}`;
const PRIVATE_FILES = [
  ...['deploy/.env', 'deploy/.env.old', 'raftmq.env', 'shop.key_secret', 'tokens.json'],
  ...['orders.backup', 'examples/.raftmq/1/identity.json'],
];

/** `COPY --from=build` uses the image of that name, which has the output of the build stage. */
async function buildImage({ guest, journal }: Deployment): Promise<void> {
  await guest.run('systemctl disable --now raftmq@1 raftmq-backup.timer; systemctl start docker');
  await guest.run("docker import base.tar $(sed -n 's/^FROM //p' final-stage)");
  await guest.run('docker import build.tar build');
  await guest.run('docker build --tag raftmq - < final-stage');
  await journal.check({ starts: 0 });
}

/** The directory `context` has the checkout's .dockerignore. */
async function checkBuildContext({ guest }: Deployment): Promise<void> {
  await guest.run(`cd context; mkdir -p deploy examples/.raftmq/1
    touch deploy/compose.yaml ${PRIVATE_FILES.join(' ')}
    printf 'FROM raftmq\\nCOPY . /src\\n' > deploy/Dockerfile
    docker build --tag context --file deploy/Dockerfile .
    docker cp $(docker create context):/src ../copied`);
  const files = await guest.run('cd copied; find * -type f | LC_ALL=C sort');
  assert.deepEqual(files.split('\n'), ['deploy/Dockerfile', 'deploy/compose.yaml']);
}

async function startWithoutSecret({ guest }: Deployment): Promise<void> {
  const { code, output } = await guest.attempt(`docker run --rm ${OPTIONS}`);
  assert(code === 2, `the container exited with ${code} instead of 2:\n${output}`);
  assert.match(output, /RAFTMQ_SECRET/);
}

async function startContainer(deployment: Deployment): Promise<void> {
  await deployment.guest.run(RUN_CONTAINER);
  deployment.orders = new Set();
  await deployment.check({ starts: 1 });
}

async function killContainer(deployment: Deployment): Promise<void> {
  await deployment.guest.run('docker kill node; docker wait node; docker start node');
  await deployment.check({ starts: 1 });
}

async function replaceContainer(deployment: Deployment): Promise<void> {
  const code = await deployment.guest.run('docker stop node > /dev/null; docker wait node');
  assert(code === '0', `the node exited with ${code} instead of 0`);
  await deployment.guest.run(`docker rm node; ${RUN_CONTAINER}`);
  await deployment.check({ starts: 1 });
}

export const DOCKER_STEPS: Readonly<Record<string, Step>> = {
  'Docker builds the final stage of the Dockerfile': buildImage,
  'the build context has no secret and no data': checkBuildContext,
  'a container without the secret exits with 2': startWithoutSecret,
  'the image runs a node with a read-only root and no capabilities': startContainer,
  'the published port rejects a client without the secret': rejectClient,
  'the node keeps its database after docker kill': killContainer,
  'docker stop ends the node gracefully, and a new container uses its volume': replaceContainer,
};

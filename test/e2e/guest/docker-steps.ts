import assert from 'node:assert/strict';
import { type Deployment, NODE, type Step } from './deployment.ts';
import { ADDRESS } from './guest.ts';

/** These options follow "Containers" in docs/deployment.md, and add a read-only root. */
const RUN_CONTAINER = `docker run --detach --name node --read-only --cap-drop ALL \
  --stop-timeout 15 --ulimit nofile=65536:65536 --log-driver journald --log-opt tag=raftmq \
  --publish ${ADDRESS}:7201:7201 --volume data:/var/lib/raftmq --volume "$PWD/keys:/keys:ro" \
  --env RAFTMQ_ACCESS__KEYS=/keys --env 'RAFTMQ_LISTEN__HOST=*' --env RAFTMQ_BOOTSTRAP=all \
  --env 'RAFTMQ_NODES=${JSON.stringify([NODE])}' raftmq node --id 1 --auto-join`;

/** `COPY --from=build` uses the image of that name, which has the output of the build stage. */
async function buildImage({ guest, journal }: Deployment): Promise<void> {
  await guest.run('systemctl disable --now raftmq@1 raftmq-backup.timer; systemctl start docker');
  await guest.run("docker import base.tar $(sed -n 's/^FROM //p' final-stage)");
  await guest.run('docker import build.tar build');
  await guest.run('docker build --tag raftmq - < final-stage');
  await journal.check({ starts: 0 });
}

async function startContainer(deployment: Deployment): Promise<void> {
  await deployment.guest.run(`chown -R 1000:1000 keys; ${RUN_CONTAINER}`);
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
  'the image runs a node with a read-only root and no capabilities': startContainer,
  'the node keeps its database after docker kill': killContainer,
  'docker stop ends the node gracefully, and a new container uses its volume': replaceContainer,
};

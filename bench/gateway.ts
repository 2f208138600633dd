/** `npm run benchmark -- gateway`: the CPU time of `raftmq gateway` for a large change that many callers watch. */
import { startGateway } from './gateway-process.ts';
import { compareWatchers } from './gateway-watchers.ts';
import { startOtherBuilds } from './other-build.ts';
import { SLICE_DEFAULTS, SLICE_OPTIONS } from './slices.ts';
import { runStandalone } from './standalone.ts';
import { THIS_BUILD } from './this-build.ts';

const GRANTS = ['write:bench/'];
const { seconds, ...OPTIONS } = SLICE_OPTIONS;

await runStandalone(
  { measures: 'a 400 kB change for 200 watchers', options: OPTIONS, defaults: SLICE_DEFAULTS },
  async (harness, { other }) => {
    const own = await harness.startCluster('raftmq');
    const gateways = [await startGateway(harness, own, THIS_BUILD, GRANTS)];
    for (const cluster of await startOtherBuilds(harness, other))
      gateways.push(await startGateway(harness, cluster, cluster.checkout, GRANTS));
    await compareWatchers(harness, gateways);
    return true;
  },
);

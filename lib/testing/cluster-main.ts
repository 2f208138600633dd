/** The entry point of the child process that runs the test cluster of a worker thread. */
import { hostCluster } from '../../streams/testing/cluster-host.ts';
import { openCluster } from './cluster.ts';

hostCluster((options) => openCluster(options));

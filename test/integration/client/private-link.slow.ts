/** The tests of the client library against real nodes, once more over private links instead of ZeroMQ. */
import '../../support/take-turns.ts';
import '../channels/channels.test.ts';
import '../queues/cancellation.test.ts';
import '../queues/idle.test.ts';
import '../queues/job-control.test.ts';
import '../queues/job-keys.test.ts';
import '../queues/prefetch.test.ts';
import '../queues/publish.test.ts';
import '../queues/shutdown.test.ts';
import '../queues/waiting.test.ts';
import '../queues/workers.test.ts';
import './operations.test.ts';
import './own-writes.test.ts';
import './real-nodes.test.ts';
import './recipes.test.ts';
import './round-trip.test.ts';
import './waiting-calls.test.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';

InProcessCluster.usesPrivateLinks = true;

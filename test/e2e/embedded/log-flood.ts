/** Stands in for the process of a node, and logs far more than its channel holds. */
import { ApplicationLink } from '../../../lib/server/embed/application-link.ts';

const application = new ApplicationLink();
for (let i = 0; i < 5000; i += 1) application.logger.info('line', { text: 'x'.repeat(1000) });
application.exit(null);

import { formatCommands } from './commands-page.js';
import { formatLogEvents } from './log-events-page.js';
import { formatRoutes } from './routes-page.js';

/** Returns the file and the text of the pages on the commands, the gateway and the log. */
export const renderCommandPages = () => [
  ['commands.md', formatCommands()],
  ['routes.md', formatRoutes()],
  ['log-events.md', formatLogEvents()],
];

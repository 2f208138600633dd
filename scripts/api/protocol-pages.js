/** Renders the references of the client protocol. */
import { formatErrors } from './errors-page.js';
import { formatOperations } from './operations-page.js';

export const renderProtocolPages = () => [
  ['operations.md', formatOperations()],
  ['errors.md', formatErrors()],
];

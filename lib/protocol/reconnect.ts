/** How subscribers and nodes agree on the time that a subscriber needs to connect again. */

/** The longest pause between a subscriber's attempts. It is also that of a SUB socket with defaults. */
export const RECONNECT_MS_MAX = 200;
/** After a node has reset its events port, new events wait for two such attempts. */
export const RESET_HOLD_MS = 2 * RECONNECT_MS_MAX;
/** A process that has just started needs this much longer to accept the subscriptions. */
const WARM_UP_MS = 100;
/** After a restart, a node holds the messages of channels for this long. */
export const RESTART_HOLD_MS = RESET_HOLD_MS + WARM_UP_MS;

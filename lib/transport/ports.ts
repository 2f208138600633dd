/** The ports that a node listens on, named as in the settings. */
export const PORTS = ['client', 'events', 'peer'] as const;
export type Port = (typeof PORTS)[number];

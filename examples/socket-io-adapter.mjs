/** The adapter for Socket.IO is part of the package. See docs/integrations.md#socketio. */
export { createAdapter } from 'raftmq/socket.io';

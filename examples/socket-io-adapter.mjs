/** The adapter for Socket.IO is part of the package. See docs/socket-io.md. */
export { createAdapter } from 'raftmq/socket.io';

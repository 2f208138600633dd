/**
 * The HTTP header in which the dashboard sends its login ticket or session token. It is not
 * `Authorization`, which a reverse proxy may need for its own authentication.
 */
export const TOKEN_HEADER = 'x-raftmq-token';

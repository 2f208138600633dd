/**
 * Middleware for Express, Connect or `node:http` that allows each caller `limit` requests per window,
 * over all replicas together.
 *
 *     app.use(rateLimit(node.client, { name: 'api', limit: 100, windowMs: 60_000 }));
 *
 * Behind a proxy, pass an `identify` function that returns the user or the forwarded address.
 */
export function rateLimit(client, options) {
  const { name, limit, windowMs, identify = (request) => request.socket.remoteAddress } = options;
  return async (request, response, next) => {
    let counter;
    try {
      // The first request of a window creates the counter, and later ones leave its TTL alone.
      const key = `rates/${name}/${identify(request)}`;
      counter = await client.increment(key, 1, { ttlMs: windowMs });
    } catch (error) {
      // To admit requests while the cluster is unavailable, call `next()` without the error.
      return next(error);
    }
    const { value, remaining = windowMs } = counter;
    if (value <= limit) return next();
    // A counter can outlast its TTL by a fraction of a second, during which `remaining` is 0.
    response.writeHead(429, { 'retry-after': Math.max(1, Math.ceil(remaining / 1000)) });
    response.end('Too many requests\n');
  };
}

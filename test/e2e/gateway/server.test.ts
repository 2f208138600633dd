import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import type { ServerResponse } from 'node:http';
import { get } from 'node:https';
import type { AddressInfo } from 'node:net';
import { listen } from '../../../lib/cli/gateway/server.ts';
import type { Gateway } from '../../../lib/gateway/gateway.ts';
import { SILENT } from '../../../lib/util/logger.ts';
import { createCertificate, HAS_OPENSSL } from '../../support/certificate.ts';
import { testIf } from '../../support/prerequisite.ts';

const test = testIf(HAS_OPENSSL, 'openssl');
const ADDRESS = { host: '127.0.0.1', port: 0 };

test('the error for a short key says which keys OpenSSL accepts', async (t) => {
  const certificate = createCertificate(t, 'rsa:1024');
  await t.throwsAsync(listen({} as Gateway, { ...ADDRESS, certificate }, SILENT), {
    message: /key too small; .* at least 2048 bits/,
  });
});

test('a response must drain from 16 KiB on, so that the backlog counts what follows', async (t) => {
  const certificate = createCertificate(t);
  let hasRoom: boolean | undefined;
  const handle = (_: unknown, response: ServerResponse): void => {
    hasRoom = response.write(Buffer.alloc(16 << 10));
    response.end();
  };
  const server = await listen({ handle } as Gateway, { ...ADDRESS, certificate }, SILENT);
  t.teardown(() => server.close().closeAllConnections());
  const { port } = server.address() as AddressInfo;
  await once(get({ ...ADDRESS, port, ca: readFileSync(certificate.cert) }), 'response');
  t.false(hasRoom);
});

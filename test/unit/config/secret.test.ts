import test from 'ava';
import { encodeZ85 } from '../../../lib/auth/curve.ts';
import {
  deriveRoleKey,
  findSecret,
  formatSecret,
  parseClusterSecret,
  parseSecret,
} from '../../../lib/auth/secret.ts';
import { ConfigError } from '../../../lib/util/errors.ts';

/** The key pair of Alice in RFC 7748, section 6.1. */
const SECRET = '77076d0a7318a57d3c16c17251b26645df4c2f87ebc0992ab177fba51db92c2a';
const PUBLIC = '8520f0098930a754748b7ddcb43ef75a0dbf3a0d26381af4eba4a98eaa9b4e6a';
/** The output of `printf write | openssl dgst -sha256 -mac HMAC -macopt hexkey:SECRET`. */
const WRITE = '11bdd0bc9f6742359c10bf660964cda4281e5b53a6abd21e9eb54a4909daeaa1';

const toZ85 = (hex: string): string => encodeZ85(Buffer.from(hex, 'hex'));

test('a secret is the CURVE secret key, and a role is its HMAC followed by the public key', (t) => {
  const pair = { secretKey: toZ85(SECRET), publicKey: toZ85(PUBLIC) };
  t.deepEqual(parseSecret(SECRET), [{ pair, serverKey: pair.publicKey }]);
  t.is(formatSecret([deriveRoleKey(pair, 'write')]), WRITE + PUBLIC);
  t.notDeepEqual(deriveRoleKey(pair, 'read'), deriveRoleKey(pair, 'write'));
});

test('a list keeps its order, whatever its case, blanks and repetitions', (t) => {
  const saved = ` NONE, ${SECRET.toUpperCase()} ,${WRITE}${PUBLIC},${SECRET}\r\n`;
  t.is(formatSecret(parseSecret(findSecret(saved) as string)), `none,${SECRET},${WRITE}${PUBLIC}`);
});

test("a client's value cannot act as a node", (t) => {
  t.throws(() => parseClusterSecret(`${SECRET},${WRITE}${PUBLIC}`), {
    message: /cannot act as a node/,
  });
});

for (const [description, value, cause] of [
  ['an empty value', '', /it is empty/],
  ['a missing entry', `none,`, /entry 2 of 2 is empty/],
  ['a truncated value', SECRET.slice(1), /it has 63 digits/],
  ['a long value', `${SECRET}00`, /it has 66 digits/],
  ['quotes', `"${SECRET}"`, /no hexadecimal digit at position 1;/],
  ['a passphrase', `${SECRET.slice(0, 12)} horse battery`, /no hexadecimal digit at position 13;/],
  ['a list with blanks instead of commas', `${SECRET} none`, /at position 65;/],
  ['bytes', Buffer.from(SECRET), /it is not a string/],
] as const) {
  test(`the error for ${description} names the cause and reveals nothing`, (t) => {
    const { message } = t.throws(() => findSecret(value), { instanceOf: ConfigError });
    t.regex(message, /the option secret is malformed/);
    t.regex(message, cause);
    t.notRegex(message, /[\da-f]{6}|horse/);
  });
}

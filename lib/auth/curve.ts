import {
  createPrivateKey,
  createPublicKey,
  generateKeyPairSync,
  type KeyObject,
} from 'node:crypto';

/** A CURVE key pair in ZeroMQ's text form: each 32-byte key is 40 characters of Z85. */
export type KeyPair = { readonly publicKey: string; readonly secretKey: string };

export function generateKeyPair(): KeyPair {
  const { publicKey, privateKey } = generateKeyPairSync('x25519');
  return { publicKey: exportZ85(publicKey, 'x'), secretKey: exportZ85(privateKey, 'd') };
}

/** Returns the pair whose secret key is these 32 bytes. */
export function toKeyPair(bytes: Uint8Array): KeyPair {
  const secretKey = encodeZ85(bytes);
  return { publicKey: derivePublicKey(secretKey), secretKey };
}

export function derivePublicKey(secretKey: string): string {
  const der = Buffer.concat([PKCS8_X25519_PREFIX, decodeZ85(secretKey)]);
  return exportZ85(
    createPublicKey(createPrivateKey({ key: der, format: 'der', type: 'pkcs8' })),
    'x',
  );
}

/** The PKCS #8 header that precedes the 32 bytes of an X25519 private key. */
const PKCS8_X25519_PREFIX = Buffer.from('302e020100300506032b656e04220420', 'hex');

/** Exports a key as Z85. In a JWK, `x` is the public key and `d` is the secret key. */
function exportZ85(key: KeyObject, jwkField: 'x' | 'd'): string {
  return encodeZ85(Buffer.from(key.export({ format: 'jwk' })[jwkField] ?? '', 'base64url'));
}

const Z85_ALPHABET =
  '0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ.-:+=^!/*?&<>()[]{}@%$#';
const KEY_LENGTH = 40;

/** Returns whether `text` is 40 characters of Z85 that decode to 32 bytes. */
export function isValidKey(text: string): boolean {
  return text.length === KEY_LENGTH && decodeGroups(text).every((value) => value <= 0xffff_ffff);
}

/** Encodes bytes as Z85 (ZeroMQ RFC 32), which uses five characters for every four bytes. */
export function encodeZ85(bytes: Uint8Array): string {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  let text = '';
  for (let at = 0; at < bytes.length; at += 4) {
    let value = view.getUint32(at);
    let group = '';
    for (let digit = 0; digit < 5; digit++) {
      group = Z85_ALPHABET.charAt(value % 85) + group;
      value = Math.floor(value / 85);
    }
    text += group;
  }
  return text;
}

export function decodeZ85(key: string): Buffer {
  const bytes = Buffer.alloc((key.length / 5) * 4);
  for (const [index, value] of decodeGroups(key).entries()) bytes.writeUInt32BE(value, index * 4);
  return bytes;
}

/** Decodes each group of five characters. A group with an invalid character gives Infinity. */
function decodeGroups(text: string): number[] {
  return (text.match(/.{5}/gs) ?? []).map((group) =>
    [...group].reduce((value, character) => {
      const digit = Z85_ALPHABET.indexOf(character);
      return digit < 0 ? Number.POSITIVE_INFINITY : value * 85 + digit;
    }, 0),
  );
}

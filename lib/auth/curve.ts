import {
  createPrivateKey,
  createPublicKey,
  generateKeyPairSync,
  type KeyObject,
} from 'node:crypto';

/** Keys of CURVE as ZeroMQ writes them: 32 bytes in 40 characters of Z85. */
export type KeyPair = { readonly publicKey: string; readonly secretKey: string };

export function generateKeyPair(): KeyPair {
  const { publicKey, privateKey } = generateKeyPairSync('x25519');
  return { publicKey: exportZ85(publicKey, 'x'), secretKey: exportZ85(privateKey, 'd') };
}

export function derivePublicKey(secretKey: string): string {
  const der = Buffer.concat([PKCS8_X25519_PREFIX, decodeZ85(secretKey)]);
  return exportZ85(
    createPublicKey(createPrivateKey({ key: der, format: 'der', type: 'pkcs8' })),
    'x',
  );
}

/** What comes before the 32 bytes of a private key of X25519 in PKCS #8. */
const PKCS8_X25519_PREFIX = Buffer.from('302e020100300506032b656e04220420', 'hex');

function exportZ85(key: KeyObject, part: 'x' | 'd'): string {
  return encodeZ85(Buffer.from(key.export({ format: 'jwk' })[part] ?? '', 'base64url'));
}

const Z85_ALPHABET =
  '0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ.-:+=^!/*?&<>()[]{}@%$#';
const KEY_LENGTH = 40;

/** True for 40 characters that stand for 32 bytes. */
export function isValidKey(text: string): boolean {
  return text.length === KEY_LENGTH && decodeGroups(text).every((value) => value <= 0xffff_ffff);
}

/** Bytes in Z85 (ZeroMQ RFC 32), four of them in five characters. */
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

function decodeZ85(key: string): Buffer {
  const bytes = Buffer.alloc((key.length / 5) * 4);
  for (const [index, value] of decodeGroups(key).entries()) bytes.writeUInt32BE(value, index * 4);
  return bytes;
}

/** The numbers that each five characters stand for; infinite if one of them is no digit. */
function decodeGroups(text: string): number[] {
  return (text.match(/.{5}/gs) ?? []).map((group) =>
    [...group].reduce((value, character) => {
      const digit = Z85_ALPHABET.indexOf(character);
      return digit < 0 ? Number.POSITIVE_INFINITY : value * 85 + digit;
    }, 0),
  );
}

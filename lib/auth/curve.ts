import {
  createPrivateKey,
  createPublicKey,
  generateKeyPairSync,
  type KeyObject,
} from 'node:crypto';

/** Keys of CURVE as ZeroMQ writes them: 32 bytes in 40 characters of Z85. */
export type KeyPair = { readonly publicKey: string; readonly secretKey: string };

export function newKeyPair(): KeyPair {
  const { publicKey, privateKey } = generateKeyPairSync('x25519');
  return { publicKey: written(publicKey, 'x'), secretKey: written(privateKey, 'd') };
}

export function publicKeyOf(secretKey: string): string {
  const der = Buffer.concat([PKCS8_X25519, bytesOf(secretKey)]);
  return written(
    createPublicKey(createPrivateKey({ key: der, format: 'der', type: 'pkcs8' })),
    'x',
  );
}

/** What comes before the 32 bytes of a private key of X25519 in PKCS #8. */
const PKCS8_X25519 = Buffer.from('302e020100300506032b656e04220420', 'hex');

function written(key: KeyObject, part: 'x' | 'd'): string {
  return z85(Buffer.from(key.export({ format: 'jwk' })[part] ?? '', 'base64url'));
}

const DIGITS =
  '0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ.-:+=^!/*?&<>()[]{}@%$#';
const KEY_LENGTH = 40;

/** True for 40 characters that stand for 32 bytes. */
export function isKey(text: string): boolean {
  return text.length === KEY_LENGTH && groupsOf(text).every((value) => value <= 0xffff_ffff);
}

/** Bytes in Z85 (ZeroMQ RFC 32), four of them in five characters. */
export function z85(bytes: Uint8Array): string {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  let text = '';
  for (let at = 0; at < bytes.length; at += 4) {
    let value = view.getUint32(at);
    let five = '';
    for (let digit = 0; digit < 5; digit++) {
      five = DIGITS.charAt(value % 85) + five;
      value = Math.floor(value / 85);
    }
    text += five;
  }
  return text;
}

function bytesOf(key: string): Buffer {
  const bytes = Buffer.alloc((key.length / 5) * 4);
  for (const [place, value] of groupsOf(key).entries()) bytes.writeUInt32BE(value, place * 4);
  return bytes;
}

/** The numbers that each five characters stand for; infinite if one of them is no digit. */
function groupsOf(text: string): number[] {
  return (text.match(/.{5}/gs) ?? []).map((five) =>
    [...five].reduce((value, character) => {
      const digit = DIGITS.indexOf(character);
      return digit < 0 ? Number.POSITIVE_INFINITY : value * 85 + digit;
    }, 0),
  );
}

/**
 * Matches control and invisible characters, except joiners between letters or emoji that need them.
 */
const HIDDEN =
  /(?![\u200c\u200d])[\p{Cc}\p{Cf}\p{Cs}\p{Zl}\p{Zp}]|(?<![\u0300-\u{10ffff}])[\u200c\u200d]|[\u200c\u200d](?![\u0300-\u{10ffff}])/gu;
/**
 * Matches characters that can make different names look the same: all joiners, and unusual spaces.
 */
const LOOKALIKES = /[\u200c\u200d]|(?! )\p{Zs}/gu;
const PRINTABLE_ASCII = /^[ -~]*$/;

/**
 * Replaces control and invisible characters with JSON escapes, so that the text is safe to print.
 */
export function printable(text: string): string {
  return PRINTABLE_ASCII.test(text) ? text : text.replace(HIDDEN, unicodeEscape);
}

/**
 * Like `printable`, but also escapes unusual spaces and unnormalized combining marks, so that
 * different names look different.
 */
export function unambiguous(text: string): string {
  if (PRINTABLE_ASCII.test(text)) return text;
  const escaped = printable(text).replace(LOOKALIKES, unicodeEscape);
  return escaped.normalize('NFC') === escaped ? escaped : escaped.replace(/\p{M}/gu, unicodeEscape);
}

/** Escapes every UTF-16 code unit as in JSON, such as `\u00e9`. */
export function unicodeEscape(characters: string): string {
  return [...Array(characters.length).keys()]
    .map((at) => `\\u${characters.charCodeAt(at).toString(16).padStart(4, '0')}`)
    .join('');
}

const CHARACTER_NAMES: Readonly<Record<string, string>> = {
  '\0': 'a NUL character',
  '\t': 'a tab',
  '\n': 'a newline',
  '\r': 'a carriage return',
  '\u00a0': 'a no-break space',
  '\u00ad': 'a soft hyphen',
  '\u200b': 'a zero-width space',
  '\u200c': 'a zero-width non-joiner',
  '\u200d': 'a zero-width joiner',
  '\u2028': 'a line separator',
  '\u202f': 'a narrow no-break space',
  '\u2060': 'a word joiner',
  '\ufeff': 'a byte-order mark',
};

/**
 * Describes a character for an error message, such as `a no-break space (U+00A0)` or `“ (U+201C)`.
 */
export function describeCharacter(character: string): string {
  if (/^[!-~]$/.test(character)) return character;
  const code = `U+${(character.codePointAt(0) ?? 0).toString(16).toUpperCase().padStart(4, '0')}`;
  const name = CHARACTER_NAMES[character];
  if (name !== undefined) return `${name} (${code})`;
  if (/\p{Zs}/u.test(character)) return `a non-ASCII space (${code})`;
  return unambiguous(character) === character ? `${character} (${code})` : code;
}

/** Matches a leading typographic or full-width quote, such as “ „ « ‘ ‹ or ＂. */
export const TYPOGRAPHIC_QUOTE = /^[\u2018-\u201f\u00ab\u00bb\u2039\u203a\uff02\uff07]/;

/**
 * The character that Node.js substitutes for invalid UTF-8 in arguments and environment variables.
 */
export const REPLACEMENT = '\ufffd';
const NOT_UTF8 = `contains invalid UTF-8 (shown as ${REPLACEMENT})`;

/** Matches whitespace, a quote or an invisible character at either end of a value. */
const STRAY = /^[\s"'\p{Cc}\p{Cf}]|[\s"'\p{Cc}\p{Cf}]$/u;

/**
 * Describes a character that was probably pasted into a value by accident, or returns null. The
 * result completes the sentence "it …".
 */
export function findStrayCharacter(value: string): string | null {
  const quoted = /^(["'])(.*)\1$/su.exec(value);
  if (quoted) return 'includes its surrounding quotes; remove them';
  if (TYPOGRAPHIC_QUOTE.test(value)) return `starts with ${describeCharacter([...value][0] ?? '')}`;
  const stray = STRAY.exec(value);
  if (stray !== null) {
    const where = stray.index === 0 ? 'starts' : 'ends';
    const name = stray[0] === ' ' ? 'a space' : describeCharacter(stray[0]);
    const hint = stray[0] === '\r' ? ', probably from a file with Windows line endings' : '';
    return `${where} with ${name}${hint}`;
  }
  const hidden = value.match(HIDDEN)?.[0];
  if (hidden !== undefined) return `contains ${describeCharacter(hidden)}`;
  return value.includes(REPLACEMENT) ? NOT_UTF8 : null;
}

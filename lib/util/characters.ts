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
const OTHER_THAN_ASCII = /[^ -~]+/g;

/**
 * Replaces control and invisible characters with JSON escapes, so that the text is safe to print.
 */
export function printable(text: string): string {
  // `HIDDEN` is slow, and most of a long text is usually ASCII.
  return text.replace(OTHER_THAN_ASCII, (run) => run.replace(HIDDEN, unicodeEscape));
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

/** Matches a leading typographic or full-width quote, such as “ „ « ‘ ‹ or ＂. */
export const TYPOGRAPHIC_QUOTE = /^[\u2018-\u201f\u00ab\u00bb\u2039\u203a\uff02\uff07]/;

/**
 * The character that Node.js substitutes for invalid UTF-8 in arguments and environment variables.
 */
export const REPLACEMENT = '\ufffd';

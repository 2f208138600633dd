/** What a terminal obeys, or nobody sees. A joiner between letters or emoji that join is none. */
const HIDDEN =
  /(?![\u200c\u200d])[\p{Cc}\p{Cf}\p{Cs}\p{Zl}\p{Zp}]|(?<![\u0300-\u{10ffff}])[\u200c\u200d]|[\u200c\u200d](?![\u0300-\u{10ffff}])/gu;
/** Besides them: what looks like a blank but is none, and joiners anywhere. */
const LOOKALIKES = /[\u200c\u200d]|(?! )\p{Zs}/gu;
const PRINTABLE_ASCII = /^[ -~]*$/;

/** A text as it may be shown: what HIDDEN names is spelled as in JSON. */
export function printable(text: string): string {
  return PRINTABLE_ASCII.test(text) ? text : text.replace(HIDDEN, unicodeEscape);
}

/** The same for names: two that differ look different, so a mark of a letter is spelled. */
export function unambiguous(text: string): string {
  if (PRINTABLE_ASCII.test(text)) return text;
  const escaped = printable(text).replace(LOOKALIKES, unicodeEscape);
  return escaped.normalize('NFC') === escaped ? escaped : escaped.replace(/\p{M}/gu, unicodeEscape);
}

/** As in JSON: `\u00e9`. */
export function unicodeEscape(characters: string): string {
  return [...Array(characters.length).keys()]
    .map((at) => `\\u${characters.charCodeAt(at).toString(16).padStart(4, '0')}`)
    .join('');
}

const NAMES: Readonly<Record<string, string>> = {
  '\0': 'a zero byte',
  '\t': 'a tab',
  '\n': 'a line end',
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

/** A character in a message, so that one finds it: `a no-break space (U+00A0)`, `“ (U+201C)`. */
export function describeCharacter(character: string): string {
  if (/^[!-~]$/.test(character)) return character;
  const code = `U+${(character.codePointAt(0) ?? 0).toString(16).toUpperCase().padStart(4, '0')}`;
  const name = NAMES[character];
  if (name !== undefined) return `${name} (${code})`;
  if (/\p{Zs}/u.test(character)) return `another kind of blank (${code})`;
  return unambiguous(character) === character ? `${character} (${code})` : code;
}

/** Quotes of typography, and what stands for them elsewhere: “ „ « ‘ ‹ ＂ and the like. */
export const TYPOGRAPHIC_QUOTE = /^[\u2018-\u201f\u00ab\u00bb\u2039\u203a\uff02\uff07]/;

/** What Node.js puts where an argument or a variable of the environment is not UTF-8. */
export const REPLACEMENT = '\ufffd';
const NOT_UTF8 = `holds bytes that are not UTF-8, shown as ${REPLACEMENT}`;

/** What a name begins or ends with that nobody means: white space, quotes, what cannot be seen. */
const STRAY = /^[\s"'\p{Cc}\p{Cf}]|[\s"'\p{Cc}\p{Cf}]$/u;

/** What was copied along with a value, or null. It completes the sentence "it …". */
export function findStrayCharacter(value: string): string | null {
  const quoted = /^(["'])(.*)\1$/su.exec(value);
  if (quoted) return `is in quotes, which are taken as part of it: leave them out`;
  if (TYPOGRAPHIC_QUOTE.test(value)) return `begins with ${describeCharacter([...value][0] ?? '')}`;
  const stray = STRAY.exec(value);
  if (stray !== null) {
    const where = stray.index === 0 ? 'begins' : 'ends';
    const name = stray[0] === ' ' ? 'a blank' : describeCharacter(stray[0]);
    const hint = stray[0] === '\r' ? ': the file that it comes from has line ends of Windows' : '';
    return `${where} with ${name}${hint}`;
  }
  const hidden = value.match(HIDDEN)?.[0];
  if (hidden !== undefined) return `holds ${describeCharacter(hidden)}`;
  return value.includes(REPLACEMENT) ? NOT_UTF8 : null;
}

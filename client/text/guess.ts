/**
 * Guesses the encoding of text that is not UTF-8. It scores each candidate by how plausible the decoded words
 * look: letters of one script, no misplaced capitals, no symbols between letters. The guess is only shown to
 * the user and is never applied automatically.
 */
import { isUtf8, latin1Bytes, latin1Text } from './bytes.ts';
import { type Encoding, encodingNamed } from './encodings.ts';

export interface Reading {
  readonly encoding: Encoding;
  /** A sample word from the text, decoded in that encoding. */
  readonly word: string;
}

/** The candidate encodings, most common first. The earlier one wins a tie. */
const CANDIDATES = [
  'windows-1252',
  'windows-1250',
  'windows-1251',
  'shift_jis',
  'euc-kr',
  'gb18030',
  'big5',
  'windows-1254',
  'windows-1253',
  'windows-1257',
  'koi8-r',
  'windows-1255',
  'windows-1256',
  'cp850',
  'macintosh',
  'cp852',
  'ibm866',
  'windows-874',
] as const;

const MAX_WORDS = 400;
/** A reading that scores below this is not suggested. */
const UNLIKELY = 0.5;

/** The range of lead bytes of the common characters, in encodings that group those together. */
const COMMON_LEADS: Readonly<Record<string, readonly [number, number]>> = {
  gb18030: [0xb0, 0xd7],
  shift_jis: [0x82, 0x97],
  'euc-kr': [0xb0, 0xc8],
  big5: [0xa4, 0xc6],
};

/** Matches words with non-ASCII bytes. A double-byte character may end in an ASCII letter or symbol. */
const WORD = /[A-Za-z]*[\u0080-\u00ff][A-Za-z@-~\u0080-\u00ff]*/g;

/**
 * Returns the best reading and up to two distinct ones that score nearly as well, or none if nothing fits.
 */
export function readingsOf(bytes: Uint8Array): readonly Reading[] {
  const words = [...new Set(latin1Text(bytes).match(WORD) ?? [])]
    .map((word) => latin1Bytes(word))
    .filter((word) => !isUtf8(word))
    .slice(0, MAX_WORDS);
  const readings = CANDIDATES.flatMap((name) => {
    const encoding = encodingNamed(name);
    const read = words.map((word) => {
      const text = readWord(encoding, word);
      return { text, score: likelihood(text) * commonShare(name, word) };
    });
    const score = read.reduce((sum, one) => sum + one.score, 0) / Math.max(1, words.length);
    const longest = read.reduce((a, b) => (weight(b) > weight(a) ? b : a), { text: '', score: 0 });
    return score < UNLIKELY ? [] : [{ encoding, score, word: longest.text }];
  });
  readings.sort((a, b) => b.score - a.score);
  const [first] = readings;
  if (first === undefined) return [];
  const close = readings.filter(({ score }) => score > first.score - 0.1);
  return close.filter(({ word }, i) => close.findIndex((other) => other.word === word) === i).slice(0, 3);
}

/** A longer word is easier to recognise. */
function weight({ text, score }: { readonly text: string; readonly score: number }): number {
  return score * Math.min(text.length, 12);
}

function readWord(encoding: Encoding, word: Uint8Array): string {
  try {
    return encoding.decoder().decode(word, true);
  } catch {
    return '';
  }
}

const SCRIPTS = [
  /^\p{Script=Latin}+$/u,
  /^\p{Script=Cyrillic}+$/u,
  /^\p{Script=Greek}+$/u,
  /^\p{Script=Hebrew}+$/u,
  /^\p{Script=Arabic}+$/u,
  /^\p{Script=Thai}+$/u,
  /^\p{Script=Hangul}+$/u,
  /^[\p{Script=Han}\p{Script=Hiragana}\p{Script=Katakana}ー]+$/u,
];
const [LATIN] = SCRIPTS as [RegExp];
/** Matches letters that few languages use. If they are frequent, a related code page is more likely. */
const RARE = /[þðýÞÐÝ]|[\uff61-\uff9f]/u;
const CAPITALS_WITHIN = /\p{Ll}\p{Lu}/u;

/** Scores how much `text` looks like a word, from 0 to 1. */
function likelihood(text: string): number {
  const letters = text.replace(/[\p{P}\p{S}\p{Zs}]+$/u, '').replace(/\p{Script=Inherited}/gu, '');
  if (letters === '') return text === '' ? 0 : /^[€£§°µ–—…“”„‘’«»]+$/u.test(text) ? 0.9 : 0.3;
  if (!SCRIPTS.some((script) => script.test(letters))) return 0;
  if (CAPITALS_WITHIN.test(letters)) return 0.1;
  if (!LATIN.test(letters)) return 1;
  const accented = letters.replace(/[A-Za-z]/g, '').length;
  if (letters.length > 2 && accented > letters.length / 2) return 0.2;
  return RARE.test(letters) ? 0.7 : 1;
}

/** Returns the share of common characters. Decoding with the wrong double-byte encoding yields rare ones. */
function commonShare(name: string, word: Uint8Array): number {
  const range = COMMON_LEADS[name];
  if (range === undefined) return 1;
  let characters = 0;
  let common = 0;
  for (let at = 0; at < word.length; at++) {
    const byte = word[at]!;
    if (byte < 0x80) continue;
    characters++;
    if (byte >= range[0] && byte <= range[1]) common++;
    at++;
  }
  return characters === 0 ? 1 : common / characters;
}

/** The functions of the module `fuzzy` that group letters by their sound, as SQLite's spellfix1 extension does. */
import { type Call, type Definition, scalar } from './call.ts';
import { pairOf, requireAscii } from './distances.ts';

const [VOWEL, SILENT, DIGIT, SPACE, OTHER] = ['A', '.', '9', ' ', '?'];
/** The sounds of the letters from A to Z inside a word. */
const LETTER_SOUNDS = 'ABCDABC.ACCLMMABCRCDABBCAC';
const CONSONANTS = 'BCDLRMY';
/** Characters that are added at the end of a word cost this many times less. */
const END_DISCOUNT = 4;

export const SPELLING: readonly Definition[] = [
  scalar('fuzzy_phonetic phonetic_hash', [1], phoneticHash),
  scalar('fuzzy_editdist edit_distance', [2], (call) => BigInt(spellingDistance(call, ...pairOf(call)))),
];

/** Only the lower seven bits of a byte count. */
function soundOf(byte: string, isFirst: boolean): string {
  const code = byte.charCodeAt(0) & 0x7f;
  const letter = (code | 0x20) - 0x61;
  if (isFirst && letter === 24) return 'Y';
  if (code >= 0x30 && code <= 0x39) return DIGIT;
  if (code === 0x27) return isFirst ? OTHER : SILENT;
  return LETTER_SOUNDS[letter] ?? (' \t\f\r'.includes(String.fromCharCode(code)) ? SPACE : OTHER);
}

function phoneticHash(call: Call): string {
  const word = call.bytes(0).replace(/^[gk](?=n.)/s, '');
  const hash = Buffer.alloc(word.length);
  const isLiquid = (sound: string): boolean => sound === 'L' || sound === 'R';
  let [length, last, lastHeard] = [0, '', ''];
  for (let at = 0; at < word.length; at += 1) {
    call.spend(1);
    if (/^(?:wr|d[gj]|tch)/.test(word.slice(at, at + 3))) continue;
    const sound = soundOf(word.charAt(at), last === '');
    if (sound === SPACE || (sound === OTHER && last !== DIGIT)) continue;
    // A vowel next to L or R is not heard.
    if (sound === VOWEL && isLiquid(lastHeard)) continue;
    if (isLiquid(sound) && lastHeard === VOWEL) length -= 1;
    last = sound;
    if (sound === SILENT) continue;
    lastHeard = sound;
    if (hash[length - 1] !== sound.charCodeAt(0)) hash[length++] = sound.charCodeAt(0);
  }
  return hash.toString('latin1', 0, length);
}

/** The cost of inserting or deleting `letter`. `previous` is empty at the start of a word. */
function gapCost(previous: string, letter: string, next: string): number {
  const sound = soundOf(letter, previous === '');
  if (sound === SILENT) return 1;
  if (letter === previous) return 10;
  if (sound === VOWEL && (previous === 'r' || next === 'r')) return 20;
  if (sound !== soundOf(previous, false)) return 100;
  return sound === VOWEL ? 15 : 50;
}

function changeCost(previous: string, from: string, to: string): number {
  if (from.toLowerCase() === to.toLowerCase()) return 0;
  const [fromSound, toSound] = [soundOf(from, previous === ''), soundOf(to, previous === '')];
  if (fromSound === toSound) return 40;
  return CONSONANTS.includes(fromSound) && CONSONANTS.includes(toSound) ? 75 : 100;
}

/** If `typed` ends with `*`, it is compared with the closest prefix of `word`. */
function spellingDistance(call: Call, typed: string, word: string): number {
  let common = 0;
  while (common < typed.length && typed[common] === word[common]) common += 1;
  const [a, b] = [requireAscii(typed.slice(common)), requireAscii(word.slice(common))];
  const gapAt = (text: string, at: number): number =>
    gapCost(text.charAt(common + at - 1), text.charAt(common + at), text.charAt(common + at + 1));
  if (a === '' || b === '') {
    let total = 0;
    for (let at = 0; at < a.length + b.length; at += 1) {
      call.spend(1);
      total += a === '' ? Math.floor(gapAt(word, at) / END_DISCOUNT) : gapAt(typed, at);
    }
    return total;
  }
  if (a === '*') return 0;
  /** For each prefix of `b`, the lowest cost so far, and the code of the letter with which that edit ends. */
  const [costs, endings] = [call.integers(b.length + 1), call.integers(b.length + 1)];
  const endingAt = (j: number): string => (endings[j] === 0 ? '' : String.fromCharCode(endings[j]!));
  for (let j = 0; j <= b.length; j += 1) {
    call.spend(1);
    endings[j] = word.charCodeAt(common + j - 1);
    if (j > 0) costs[j] = costs[j - 1]! + gapAt(word, j - 1);
  }
  const isPrefix = a.endsWith('*');
  for (let i = 0; i < a.length - Number(isPrefix); i += 1) {
    let diagonal = costs[0]!;
    costs[0] = diagonal + gapAt(typed, i);
    const discount = i === a.length - 1 ? END_DISCOUNT : 1;
    for (let j = 1; j <= b.length; j += 1) {
      call.spend(4);
      const [from, to, next] = [a.charAt(i), b.charAt(j - 1), b.charAt(j)];
      const inserted = costs[j - 1]! + Math.floor(gapCost(endingAt(j - 1), to, next) / discount);
      const deleted = costs[j]! + gapCost(endingAt(j), from, next);
      const changed = diagonal + changeCost(endingAt(j - 1), from, to);
      diagonal = costs[j]!;
      costs[j] = Math.min(inserted, deleted, changed);
      endings[j] = (deleted < inserted ? from : to).charCodeAt(0);
    }
  }
  return isPrefix ? costs.subarray(1).reduce((least, cost) => Math.min(least, cost)) : costs[b.length]!;
}

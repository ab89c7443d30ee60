/** The distances of the module `fuzzy`. Each keeps only a few rows of its table, so its memory is linear. */
import { type Call, type Definition, FunctionError, type Result, scalar } from './call.ts';
import { isAscii } from './utf8.ts';

/** SQLean rewards a common prefix of up to three characters, not Winkler's four. */
const MAX_PREFIX = 3;
const PREFIX_WEIGHT = 0.1;

export const DISTANCES: readonly Definition[] = [
  ofPair('fuzzy_leven levenshtein', (call, a, b) => edits(call, a, b, 'none')),
  ofPair('fuzzy_osadist osa_distance', (call, a, b) => edits(call, a, b, 'adjacent')),
  ofPair('fuzzy_damlev dlevenshtein', (call, a, b) => edits(call, a, b, 'any')),
  ofPair('fuzzy_hamming hamming', (_, a, b) => {
    if (a.length !== b.length) return -1n;
    let count = 0;
    for (let at = 0; at < a.length; at += 1) if (a[at] !== b[at]) count += 1;
    return BigInt(count);
  }),
  ofPair('fuzzy_jarowin jaro_winkler', (call, a, b) => {
    const similarity = jaro(call, a, b);
    let prefix = 0;
    while (prefix < MAX_PREFIX && a[prefix] === b[prefix]) prefix += 1;
    return similarity + prefix * PREFIX_WEIGHT * (1 - similarity);
  }),
];

export function requireAscii(text: string): string {
  if (isAscii(text)) return text;
  throw new FunctionError('the text must be ASCII: convert it with fuzzy_translit()');
}

export function pairOf(call: Call): readonly [string, string] {
  if (call.isNull(0) || call.isNull(1)) throw new FunctionError('the arguments must not be NULL');
  return [call.text(0), call.text(1)];
}

function ofPair(names: string, measure: (call: Call, a: string, b: string) => Result): Definition {
  return scalar(names, [2], (call) => {
    const [a, b] = pairOf(call);
    return measure(call, requireAscii(a), requireAscii(b));
  });
}

/**
 * Counts insertions, deletions, substitutions and swaps. With 'any', characters may come between two that are
 * swapped. That pays only if they do so in just one of the texts (Zhao and Sahni, 2019).
 */
function edits(call: Call, a: string, b: string, swaps: 'none' | 'adjacent' | 'any'): bigint {
  const newRow = (): Int32Array => call.integers(b.length + 1);
  let [older, above, row] = [newRow(), newRow(), newRow()];
  for (let j = 0; j <= b.length; j += 1) row[j] = j;
  /** For each column, the last row that matched it, and the cost before a swap that began there. */
  const [matchedRow, beforeMatch] = [newRow(), newRow()];
  for (let i = 1; i <= a.length; i += 1) {
    call.spend(b.length + 1);
    [older, above, row] = [above, row, older];
    row[0] = i;
    const code = a.charCodeAt(i - 1);
    let matchedColumn = 0;
    for (let j = 1; j <= b.length; j += 1) {
      const other = b.charCodeAt(j - 1);
      let cost = Math.min(above[j]! + 1, row[j - 1]! + 1, above[j - 1]! + Number(code !== other));
      if (code === other) {
        matchedColumn = j;
        matchedRow[j] = i;
        beforeMatch[j] = above[Math.max(0, j - 2)]!;
      } else if (swaps !== 'none' && matchedColumn > 0 && matchedRow[j]! > 0) {
        const [rows, columns] = [i - matchedRow[j]!, j - matchedColumn];
        if (columns === 1 && (rows === 1 || swaps === 'any')) cost = Math.min(cost, beforeMatch[j]! + rows);
        else if (rows === 1 && swaps === 'any') cost = Math.min(cost, older[matchedColumn - 1]! + columns);
      }
      row[j] = cost;
    }
  }
  return BigInt(row[b.length]!);
}

function jaro(call: Call, a: string, b: string): number {
  if (a === b) return 1;
  // As in SQLean, a match may be at any distance if the first text is the longer one.
  const reach = a.length > b.length ? a.length : Math.floor(b.length / 2) - 1;
  /** The matched characters of `a` in their order, and for each character of `b` whether it has a match. */
  const [matched, isTaken] = [call.integers(a.length), call.integers(b.length)];
  let count = 0;
  for (let i = 0; i < a.length; i += 1) {
    const [from, to] = [Math.max(0, i - reach), Math.min(b.length, i + reach + 1)];
    let j = from;
    while (j < to && (isTaken[j] === 1 || a[i] !== b[j])) j += 1;
    call.spend(1 + j - from);
    if (j >= to) continue;
    isTaken[j] = 1;
    matched[count++] = a.charCodeAt(i);
  }
  if (count === 0) return 0;
  let [next, misplaced] = [0, 0];
  for (let j = 0; j < b.length; j += 1)
    if (isTaken[j] === 1 && matched[next++] !== b.charCodeAt(j)) misplaced += 1;
  return (count / a.length + count / b.length + (count - misplaced / 2) / count) / 3;
}

/** The module `text`. Positions count characters from 1. */
import {
  ANY_COUNT,
  type Call,
  type Definition,
  FunctionError,
  ResultBuffer,
  scalar,
  untilNul,
} from './call.ts';
import { foldedCase, isInWord, lowerCase, upperCase } from './letter-case.ts';
import { addCode, after, before, codeAt, lengthOf, slice } from './utf8.ts';

/** `indexOf` cannot be interrupted, and its time can grow with the product of both lengths. */
const MAX_SOUGHT_BYTES = 32;
const BYTES_PER_MAP_ENTRY = 64;

export const TEXT: readonly Definition[] = [
  scalar('text_substring', [2, 3], substring),
  scalar('text_slice', [2, 3], (call) => {
    const text = call.text(0);
    const positionAt = (index: number, what: string): number => {
      const position = call.integer(index, what);
      return position < 0 ? lengthOf(text) + position : position - 1;
    };
    return slice(text, positionAt(1, 'start'), call.count === 3 ? positionAt(2, 'end') : undefined);
  }),
  scalar('text_left left', [2], (call) => {
    const [text, length] = [call.text(0), call.integer(1, 'length')];
    return slice(text, 0, length < 0 ? lengthOf(text) + length : length);
  }),
  scalar('text_right right', [2], (call) => {
    const [text, length] = [call.text(0), call.integer(1, 'length')];
    return slice(text, length < 0 ? -length : lengthOf(text) - length);
  }),
  scalar('text_index strpos', [2], (call) => {
    const text = call.text(0);
    return positionOf(text, find(call, text, call.text(1), 0));
  }),
  scalar('text_last_index', [2], (call) => {
    const text = call.text(0);
    return positionOf(text, findLast(call, text, call.text(1)));
  }),
  scalar('text_contains', [2], (call) => BigInt(find(call, call.bytes(0), call.bytes(1), 0) >= 0)),
  scalar('text_has_prefix starts_with', [2], (call) => BigInt(call.bytes(0).startsWith(call.bytes(1)))),
  scalar('text_has_suffix', [2], (call) => BigInt(call.bytes(0).endsWith(call.bytes(1)))),
  scalar('text_count', [2], (call) => BigInt(countParts(call, call.bytes(0), call.bytes(1)) - 1)),
  scalar('text_like', [2], (call) => BigInt(isLike(call, call.text(0), call.text(1)))),
  scalar('text_split split_part', [3], split),
  scalar('text_join', [ANY_COUNT], (call) => join(call, 1)),
  scalar('text_concat', [ANY_COUNT], (call) => join(call, 0)),
  scalar('text_repeat repeat', [2], (call) =>
    new ResultBuffer(call).add(call.bytes(0), Math.max(0, call.integer(1, 'count'))).cutAtNul(),
  ),
  scalar('text_ltrim', [1, 2], (call) => trim(call, 'start')),
  scalar('text_rtrim', [1, 2], (call) => trim(call, 'end')),
  scalar('text_trim btrim', [1, 2], (call) => trim(call, 'both')),
  scalar('text_lpad lpad', [2, 3], (call) => pad(call, 'start')),
  scalar('text_rpad rpad', [2, 3], (call) => pad(call, 'end')),
  scalar('text_upper', [1], (call) => changeCase(call, upperCase)),
  scalar('text_lower', [1], (call) => changeCase(call, lowerCase)),
  scalar('text_casefold', [1], (call) => changeCase(call, foldedCase)),
  scalar('text_title', [1], (call) =>
    changeCase(call, (code, previous) => (isInWord(previous) ? lowerCase(code) : upperCase(code))),
  ),
  scalar('text_replace', [3, 4], replace),
  scalar('text_translate translate', [3], translate),
  scalar('text_reverse reverse', [1], (call) => {
    const [text, output] = [call.text(0), new ResultBuffer(call)];
    for (let end = text.length; end > 0; end = before(text, end))
      output.add(text.slice(before(text, end), end));
    return output;
  }),
  scalar('text_length char_length character_length', [1], (call) => BigInt(lengthOf(call.text(0)))),
  scalar('text_size', [1], (call) => BigInt(call.bytes(0).length)),
  scalar('text_bitsize bit_length', [1], (call) => BigInt(8 * call.bytes(0).length)),
];

function substring(call: Call): string {
  const [text, start] = [call.text(0), call.integer(1, 'start') - 1];
  const length = call.count === 3 ? call.integer(2, 'length') : Number.POSITIVE_INFINITY;
  if (length < 0) throw new FunctionError('the length must not be negative');
  return slice(text, start, start + length);
}

function positionOf(text: string, at: number): bigint {
  return at < 0 ? 0n : BigInt(lengthOf(text.slice(0, at)) + 1);
}

function find(call: Call, text: string, sought: string, from: number): number {
  const head = sought.slice(0, MAX_SOUGHT_BYTES);
  for (let at = text.indexOf(head, from); at >= 0; at = text.indexOf(head, at + 1)) {
    call.spend(sought.length);
    if (text.startsWith(sought, at)) return at;
  }
  return -1;
}

function findLast(call: Call, text: string, sought: string): number {
  if (sought === '') return before(text, text.length);
  let at = text.length - sought.length;
  for (; at >= 0 && !text.startsWith(sought, at); at -= 1) call.spend(sought.length);
  return at;
}

/** Yields the parts between the first `maxSeparators` separators. An empty separator occurs nowhere. */
function* partsOf(
  call: Call,
  text: string,
  separator: string,
  maxSeparators = text.length,
): Generator<string> {
  let from = 0;
  for (let i = 0; i < maxSeparators && separator !== ''; i += 1) {
    const at = find(call, text, separator, from);
    if (at < 0) break;
    yield text.slice(from, at);
    from = at + separator.length;
  }
  yield text.slice(from);
}

function countParts(call: Call, text: string, separator: string): number {
  let count = 0;
  for (const _ of partsOf(call, text, separator)) count += 1;
  return count;
}

function split(call: Call): string {
  const [text, separator, number] = [call.text(0), call.text(1), call.integer(2, 'part')];
  if (number === 0) throw new FunctionError('the part must not be 0');
  // SQLean finds no part at all in such a text.
  if (separator.length > text.length) return '';
  let skipped = number > 0 ? number - 1 : countParts(call, text, separator) + number;
  for (const part of partsOf(call, text, separator)) if (skipped-- === 0) return part;
  return '';
}

function joined(call: Call, parts: Iterable<string>, separator: string): ResultBuffer {
  const output = new ResultBuffer(call);
  let gap = '';
  for (const part of parts) {
    output.add(gap).add(part);
    gap = separator;
  }
  return output.cutAtNul();
}

/** The argument before `first`, if any, is the separator. */
function join(call: Call, first: number): ResultBuffer {
  if (call.count <= first) throw new FunctionError('there is no text to join');
  const separator = first === 0 ? '' : call.bytes(0);
  const parts: string[] = [];
  for (let i = first; i < call.count; i += 1) if (!call.isNull(i)) parts.push(call.bytes(i));
  return joined(call, parts, separator);
}

function replace(call: Call): ResultBuffer {
  const [text, old, replacement] = [call.bytes(0), call.bytes(1), call.bytes(2)];
  const most = call.count === 4 ? call.integer(3, 'count') : undefined;
  return joined(call, partsOf(call, text, old, most), replacement);
}

/** Maps each character of `from` to the one at its first position in `to`, or to an empty string. */
function characterMap(call: Call, from: string, to: string): ReadonlyMap<string, string> {
  const map = new Map<string, string>();
  for (let [i, j] = [0, 0]; i < from.length; i = after(from, i), j = after(to, j)) {
    const character = from.slice(i, after(from, i));
    call.spend(1);
    if (map.has(character)) continue;
    call.reserve(BYTES_PER_MAP_ENTRY);
    map.set(character, to.slice(j, after(to, j)));
  }
  return map;
}

function translate(call: Call): ResultBuffer {
  const [text, output] = [call.text(0), new ResultBuffer(call)];
  const map = characterMap(call, call.text(1), call.text(2));
  for (let at = 0; at < text.length; at = after(text, at)) {
    const character = text.slice(at, after(text, at));
    output.add(map.get(character) ?? character);
  }
  return output;
}

function trim(call: Call, side: 'start' | 'end' | 'both'): string {
  const text = call.text(0);
  const unwanted = characterMap(call, call.count === 2 ? call.text(1) : ' ', '');
  const isUnwanted = (at: number): boolean => {
    call.spend(1);
    return unwanted.has(text.slice(at, after(text, at)));
  };
  let [from, to] = [0, text.length];
  while (side !== 'end' && from < to && isUnwanted(from)) from = after(text, from);
  while (side !== 'start' && from < to && isUnwanted(before(text, to))) to = before(text, to);
  return text.slice(from, to);
}

function pad(call: Call, side: 'start' | 'end'): string | ResultBuffer {
  const [text, length] = [call.text(0), call.integer(1, 'length')];
  const fill = call.count === 3 ? call.text(2) : ' ';
  const [missing, fillLength] = [length - lengthOf(text), lengthOf(fill)];
  if (missing <= 0 || fill === '') return slice(text, 0, length);
  return new ResultBuffer(call)
    .add(side === 'end' ? text : '')
    .add(fill, Math.floor(missing / fillLength))
    .add(slice(fill, 0, missing % fillLength))
    .add(side === 'start' ? text : '');
}

function changeCase(call: Call, change: (code: number, previous: number) => number): ResultBuffer {
  const [bytes, output] = [call.bytes(0), new ResultBuffer(call)];
  const text = untilNul(bytes);
  for (let [at, previous] = [0, 0]; at < text.length; at = after(text, at)) {
    const code = codeAt(text, at);
    const changed = change(code, previous);
    if (changed !== code) addCode(output, changed);
    else for (let i = at, end = after(text, at); i < end; i += 1) output.addByte(text.charCodeAt(i));
    previous = code;
  }
  return output.add(bytes.slice(text.length));
}

/** After a mismatch, only the last `%` needs to take one more character. */
function isLike(call: Call, pattern: string, text: string): boolean {
  let [p, t, retryP, retryT] = [0, 0, -1, 0];
  while (t < text.length) {
    call.spend(1);
    if (pattern[p] === '%') {
      p += 1;
      [retryP, retryT] = [p, t];
    } else if (
      pattern[p] === '_' ||
      (p < pattern.length && foldedCase(codeAt(pattern, p)) === foldedCase(codeAt(text, t)))
    ) {
      [p, t] = [after(pattern, p), after(text, t)];
    } else if (retryP < 0) return false;
    else {
      retryT = after(text, retryT);
      [p, t] = [retryP, retryT];
    }
  }
  return !/[^%]/.test(pattern.slice(p));
}

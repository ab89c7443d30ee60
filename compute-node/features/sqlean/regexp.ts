/** The module `regexp`. The REGEXP operator is not part of it, and keeps libSQL's dialect. */
import { isUtf8 } from 'node:buffer';
import { KIB } from '../../../src/base/limits.ts';
import { type Call, type Definition, FunctionError, type Result, ResultBuffer, scalar } from './call.ts';
import { Matches, Pattern } from './pcre-match.ts';
import { CONTROL_ESCAPES } from './pcre-syntax.ts';
import { isAscii } from './utf8.ts';

/** These apply to patterns and replacements. REGEXP has the same limits. */
const MAX_PATTERN_BYTES = 48 * KIB;
const MAX_CACHED_PATTERNS = 16;
/** A reference to a group, an escape, or a `$` or `\` that begins neither. */
const SPECIAL = /\$(\d+|\w+|\{\w+\})|\$(\$)|\\([^A-Za-z\d]|[aefnrt])|(\\[0cxoEQLUlu]|\$\{[\w*]+:)|[$\\]/g;

const patterns = new Map<string, Pattern>();

export const REGEXP: readonly Definition[] = [
  scalar('regexp_like', [2], (call) =>
    BigInt(!call.isNull(0) && firstMatch(call, call.text(0), patternOf(call)) !== null),
  ),
  scalar('regexp_substr', [2], capture),
  scalar('regexp_capture', [2, 3], capture),
  scalar('regexp_replace', [3], replace),
];

function limited(text: string, what: string): string {
  if (text.length <= MAX_PATTERN_BYTES) return text;
  throw new FunctionError(`the ${what} is longer than ${MAX_PATTERN_BYTES} bytes`);
}

function patternOf(call: Call): Pattern {
  if (call.isNull(1)) throw new FunctionError('the pattern must not be NULL');
  const source = limited(call.text(1), 'pattern');
  const known = patterns.get(source);
  if (known !== undefined) return known;
  if (!isValid(source)) throw new FunctionError('the pattern is not UTF-8');
  let compiling: Call | null = call;
  const pattern = new Pattern(Buffer.from(source, 'latin1').toString(), (steps) => compiling?.spend(steps));
  // The cached pattern would keep the call's volume and SQLite's whole heap alive.
  compiling = null;
  if (patterns.size >= MAX_CACHED_PATTERNS) patterns.clear();
  patterns.set(source, pattern);
  return pattern;
}

function isValid(text: string): boolean {
  return isAscii(text) || isUtf8(Buffer.from(text, 'latin1'));
}

/** As in SQLean, nothing matches a text that is not UTF-8. */
function firstMatch(call: Call, text: string, pattern: Pattern): Matches | null {
  const matches = new Matches(call, pattern, text);
  return isValid(text) && matches.next() ? matches : null;
}

function capture(call: Call): Result {
  const [text, pattern] = [call.text(0), patternOf(call)];
  const number = call.count === 3 ? call.integer(2, 'number of the group') : 0;
  const match = firstMatch(call, text, pattern);
  if (match === null || number < 0) return null;
  // In SQLean, an unused group is empty if a later group is used.
  for (let later = number; later <= pattern.groups; later += 1)
    if (match.group(later) !== null) return match.group(number) ?? '';
  return null;
}

/** SQLean returns the text unchanged if it cannot use the replacement, so that a mask would hide nothing. This fails. */
function replace(call: Call): Result {
  const text = call.text(0);
  if (call.isNull(2) && !call.isNull(1)) return call.unchanged(0);
  const pattern = patternOf(call);
  const parts = partsOf(limited(call.text(2), 'replacement'), pattern);
  const match = firstMatch(call, text, pattern);
  if (match === null) return call.unchanged(0);
  const output = new ResultBuffer(call);
  let copied = 0;
  do {
    output.add(text.slice(copied, match.start));
    for (const part of parts) {
      const added = typeof part === 'string' ? part : match.group(part);
      if (added === null)
        throw new FunctionError(
          `the replacement names group ${part}, which a match does not use; write (x?) for (x)?`,
        );
      output.add(added);
    }
    copied = match.end;
  } while (match.next());
  return output.add(text.slice(copied));
}

/** Returns the texts and the numbers of groups of which a replacement consists. */
function partsOf(replacement: string, { names }: Pattern): readonly (string | number)[] {
  if (!isValid(replacement)) throw new FunctionError('the replacement is not UTF-8');
  const parts: (string | number)[] = [];
  let copied = 0;
  for (const { 0: whole, 1: group, 2: dollar, 3: escaped, 4: unsupported, index } of replacement.matchAll(
    SPECIAL,
  )) {
    if (unsupported !== undefined)
      throw new FunctionError(`the replacement has ${unsupported}, which is not supported`);
    const name = group?.replace(/[{}]/g, '') ?? '';
    const control = CONTROL_ESCAPES[escaped ?? ''];
    const literal = control === undefined ? (dollar ?? escaped) : String.fromCharCode(control);
    const part = literal ?? (/^\d+$/.test(name) ? Number(name) : names.get(name));
    if (part === undefined)
      throw new FunctionError(
        `the replacement has an invalid ${whole}; write $1 for a group, $$ for $, and \\\\ for \\`,
      );
    parts.push(replacement.slice(copied, index), part);
    copied = index + whole.length;
  }
  return [...parts, replacement.slice(copied)];
}

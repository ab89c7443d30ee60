/** The REGEXP operator, against libSQL's and JavaScript's. */
import Database from 'libsql';
import { describe, expect, it } from 'vitest';
import { isMatch } from '../../../../../compute-node/features/regexp/match.ts';
import { compilePattern } from '../../../../../compute-node/features/regexp/pattern.ts';
import { PlainDatabase } from '../../../../../compute-node/engine/worker/sqlite/plain-database.ts';
import { SqliteLibrary } from '../../../../../compute-node/engine/worker/sqlite/sqlite-library.ts';
import { CoreHarness } from '../../../../support/engine/core-harness.ts';
import { scaledRuns } from '../../../../support/property-runs.ts';
import { SeededRandom } from '../../../../support/seeded-random.ts';
import { enableRegexp } from '../../../../../compute-node/features/regexp/functions.ts';

const ATOMS = String.raw`a a b B é 😀 1 . .* ^ $ \b \d \D \w \W \s \S \n \. \x41 \u00e9 [ab] [^a] [A-Z1] []a] [\]-a] [A-z] [0-Z]`;
const QUANTIFIERS = ['', '', '', '', '*', '+', '?', '{2}', '{1,2}', '{,2}', '{2,}'];
const MISTAKES = String.raw`( ) [ [a-] [[:alpha:]] [\d] \ \p \x4 (?i) |* a{ a{0} a{2,1} a{0,} ] } - a*? a+? a?? a{2}+`;
const REFUSAL = 'REGEXP would miss matches';
const CHARACTERS = ['a', 'a', 'b', 'A', 'B', 'é', 'É', '😀', '1', ' ', '\n', '.', ']', '_'];

function randomPattern(random: SeededRandom, depth = 0): string {
  return Array.from({ length: random.below(4) }, () => {
    if (random.chance(0.03)) return random.pick(MISTAKES.split(' '));
    if (random.chance(0.12)) return '|';
    const isGroup = depth < 2 && random.chance(0.2);
    const atom = isGroup ? `(${randomPattern(random, depth + 1)})` : random.pick(ATOMS.split(' '));
    return atom + random.pick(QUANTIFIERS);
  }).join('');
}

function outcomeOf(query: () => unknown): string {
  try {
    return String(query());
  } catch (error) {
    return (error as Error).message.replace(/^SQLITE_ERROR: /, '');
  }
}

describe('REGEXP', () => {
  it("gives libSQL's results and errors", async () => {
    const lib = await SqliteLibrary.load();
    enableRegexp(lib);
    const [ours, theirs] = [PlainDatabase.open(lib, ':memory:'), new Database(':memory:')];
    const compare = (sql: string, args: string[] = []): void => {
      const outcome = outcomeOf(() => ours.query(sql, args));
      if (outcome.startsWith(REFUSAL)) return;
      expect(outcome, `${sql} with ${JSON.stringify(args)}`).toBe(
        outcomeOf(() => theirs.prepare(sql).raw().all(args)),
      );
    };
    const values = ['NULL', '12', '1.5', "x'3132'", "x''", "'1' || char(0) || '2'", "'('"];
    for (const text of values) for (const pattern of values) compare(`SELECT (${text}) REGEXP (${pattern})`);
    compare("SELECT CAST(x'61ff' AS TEXT) REGEXP '^a.$'");
    const random = new SeededRandom(1);
    for (let i = 0; i < scaledRuns(10_000); i += 1) {
      const pattern = randomPattern(random);
      const text = Array.from({ length: random.below(5) }, () => random.pick(CHARACTERS)).join('');
      compare('SELECT ?1 REGEXP ?2, regexpi(?2, ?1)', [
        text,
        random.chance(0.4) ? `^(${pattern})$` : pattern,
      ]);
    }
    ours.close();
    theirs.close();
  });

  it("gives JavaScript's results, or refuses the pattern", () => {
    const random = new SeededRandom(2);
    let compared = 0;
    for (let i = 0; i < scaledRuns(30_000); i += 1) {
      const [pattern, ignoresCase] = [randomPattern(random), random.chance(0.3)];
      // Only these spellings differ, and the case of letters outside ASCII.
      const spelled = pattern
        .replaceAll('{,', '{0,')
        .replaceAll('[]a]', '[\\]a]')
        .replace(/(?<!\[)\^|\$|\\b/g, '(?:$&)');
      const text = Array.from({ length: random.below(5) }, () => random.pick(CHARACTERS))
        .join('')
        .replaceAll('É', '');
      const ours = outcomeOf(() =>
        isMatch(compilePattern(pattern, ignoresCase), text, ignoresCase, () => {}),
      );
      const theirs = outcomeOf(() => new RegExp(spelled, ignoresCase ? 'sui' : 'su').test(text));
      if (![ours, theirs].every((outcome) => /^(?:true|false)$/.test(outcome))) continue;
      expect(ours, JSON.stringify({ pattern, ignoresCase, text })).toBe(theirs);
      compared += 1;
    }
    expect(compared).toBeGreaterThan(scaledRuns(15_000));
  });

  it.each(['^a|^b', '(^a)|b', '^(a|b)$', 'a.*?b', '(^|,)x(,|$)', 'a$|b$', 'a$b'])('accepts %s', (pattern) => {
    expect(() => compilePattern(pattern, false)).not.toThrow();
  });

  it.each(['^[a-z]+?@', '^a|b', '[a-z_-]+@[a-z]', '(\\d+(,|$))+'])('refuses %s', (pattern) => {
    expect(() => compilePattern(pattern, false)).toThrow(REFUSAL);
  });

  it('takes a bounded number of steps for each character', () => {
    let steps = 0;
    const program = compilePattern('^(a+)+(a|aa)*b', false);
    expect(isMatch(program, 'a'.repeat(10_000), false, (count) => (steps += count))).toBe(false);
    expect(steps).toBeLessThan(program.length * 10_002);
  });

  it('works in a schema, and refuses huge patterns', async () => {
    const h = await CoreHarness.create();
    const client = h.connect();
    h.ok(
      client,
      "CREATE TABLE t (code CHECK (code REGEXP '^[A-Z]{2}$'), is_a AS (regexpi('a', code)) STORED)",
      "CREATE INDEX with_b ON t (code) WHERE code REGEXP 'B'",
      "INSERT INTO t VALUES ('AB'), ('CD')",
    );
    expect(h.errorOf(client, "INSERT INTO t VALUES ('ab')")?.code).toBe('SQLITE_CONSTRAINT');
    expect(h.rows(h.connect(true), "SELECT * FROM t WHERE code NOT REGEXP 'D'")).toEqual([['AB', 1n]]);
    for (const pattern of ['(a{999}){999}', '(){99999999999}', '('.repeat(10_000), '()'.repeat(30_000)])
      expect(h.errorOf(client, "SELECT 'a' REGEXP ?", pattern)?.message).toMatch(/^REGEXP pattern .* than/);
  });

  it('stops within one call when its statement times out', async () => {
    const h = await CoreHarness.create({ limits: { statementTimeoutMs: 100 } });
    h.tickMs = 1;
    const sql = "SELECT hex(zeroblob(1000000)) REGEXP '0{5000}1'";
    expect(h.errorOf(h.connect(), sql)).toMatchObject({ message: expect.stringContaining('time limit') });
  });
});

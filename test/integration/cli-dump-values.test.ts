/** Loading a volume's dump reproduces its content, byte for byte. */
import * as fc from 'fast-check';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { sqlLiteral } from '../../compute-node/sql-client/literals.ts';
import { query } from '../../compute-node/sql-client/sql-client.ts';
import { startTestServer, type TestServer } from '../support/clients/hrana-server.ts';
import { ShellHarness } from '../support/clients/shell-harness.ts';

let server: TestServer;
let here: ShellHarness;
let copy: ShellHarness;

beforeAll(async () => {
  server = await startTestServer({ volumes: ['here', 'copy'] });
  here = await ShellHarness.open(`${server.url}/here`);
  copy = await ShellHarness.open(`${server.url}/copy`);
});
afterAll(async () => {
  here.close();
  copy.close();
  await server.close();
});

const EXACT = 'select typeof(a), hex(cast(a as blob)), typeof(b), hex(cast(b as blob)) from t';

it('keeps values of every kind: text that is not UTF-8, control characters, lone surrogates, blobs', async () => {
  const bytes = fc.uint8Array({ maxLength: 12 });
  const value = fc.oneof(
    fc.constant('NULL'),
    fc.bigInt({ min: -(2n ** 63n), max: 2n ** 63n - 1n }).map(sqlLiteral),
    fc.double({ noNaN: true }).map(sqlLiteral),
    fc
      .string({ unit: fc.constantFrom('a', "'", '\n', '\r', '\0', '\u001b', '\u009b', '\ufeff', 'é', '😀') })
      .map(sqlLiteral),
    bytes.map((text) => `CAST(${sqlLiteral(text)} AS TEXT)`),
    bytes.map(sqlLiteral),
  );
  await fc.assert(
    fc.property(fc.array(fc.tuple(value, value), { minLength: 1, maxLength: 8 }), async (rows) => {
      const values = rows.map(([a, b]) => `(${a},${b})`).join(',');
      await here.script(`drop table if exists t; create table t(a, "b c"); insert into t values ${values};`);
      const dumped = await here.script('.dump');
      expect(dumped.err).toBe('');
      // biome-ignore lint/suspicious/noControlCharactersInRegex: finding control characters is what it is for
      expect(dumped.out).not.toMatch(/[\u0000-\u0008\u000b-\u001f\u007f-\u009f\ufffd]/);
      expect((await copy.script(`drop table if exists t;\n${dumped.out}`)).err).toBe('');
      const exact = EXACT.replaceAll('(b', '("b c"');
      expect(await query(copy.shell.client, exact)).toEqual(await query(here.shell.client, exact));
    }),
    { numRuns: 60 },
  );
});

it('has no column limit other than SQLite’s', async () => {
  const names = Array.from({ length: 1_200 }, (_, i) => `c${i}`);
  await here.script(
    `drop table if exists t; create table t(${names.join(',')}); insert into t(c0, c1199) values ('x', x'00');`,
  );
  const { out, err } = await here.script('.dump');
  expect(err).toBe('');
  expect(out).toContain(`INSERT INTO t VALUES('x',${'NULL,'.repeat(1_198)}X'00');`);
});

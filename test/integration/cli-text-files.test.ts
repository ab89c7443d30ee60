/** Tests SQL from files and standard input, as editors, shells and operating systems write it. */
import { createReadStream, mkdtempSync, openSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { streamScript } from '../../client/text/text-file.ts';
import { startTestServer, type TestServer } from '../support/clients/hrana-server.ts';
import { ShellHarness } from '../support/clients/shell-harness.ts';

const folder = mkdtempSync(join(tmpdir(), 'tidemark-test-'));
const file = (name: string, content: string | Buffer): string => {
  const path = join(folder, name);
  writeFileSync(path, content);
  return path;
};
let server: TestServer;
let volumes = 0;
let here: ShellHarness;

beforeAll(async () => {
  server = await startTestServer({ volumes: Array.from({ length: 40 }, (_, i) => `s${i}`) });
});
afterAll(async () => {
  here.close();
  await server.close();
  rmSync(folder, { recursive: true });
});
beforeEach(async () => {
  here?.close();
  here = await ShellHarness.open(`${server.url}/s${volumes++}`, { mode: 'list', headers: false });
});

const SCRIPT =
  "-- Städte\nCREATE TABLE town(name);\nINSERT INTO town VALUES ('Zürich'), ('東京');\n.print done\n";

describe('a script', () => {
  it.each([
    ['utf-8 with a mark', Buffer.from(`\ufeff${SCRIPT}`)],
    ['utf-16', Buffer.from(`\ufeff${SCRIPT}`, 'utf16le')],
    ['utf-16, the other way round', Buffer.from(`\ufeff${SCRIPT}`, 'utf16le').swap16()],
    ['with line ends of Windows', Buffer.from(SCRIPT.replaceAll('\n', '\r\n'))],
    ['with line ends of old Macs', Buffer.from(SCRIPT.replaceAll('\n', '\r'))],
  ])('is read as it was meant: %s', async (_name, bytes) => {
    const { out, err } = await here.script(`.read ${file('script.sql', bytes)}\nselect * from town;`);
    expect({ out, err }).toEqual({ out: 'done\nZürich\n東京\n', err: '' });
  });

  it('in an unknown encoding is refused before any of it runs, and read once it is named', async () => {
    const padding = `${'select 1 where 0;\n'.repeat(40_000)}`;
    const path = file(
      'old.sql',
      Buffer.from(`create table t(a);\n${padding}insert into t values ('J\xf6rg');`, 'latin1'),
    );
    const { ok, err } = await here.script(`.read ${path}`);
    expect(ok).toBe(false);
    expect(err).toContain('old.sql is not UTF-8 text (see line 40002)');
    expect((await here.script('.tables')).out).toBe('');
    expect((await here.script(`.read ${path} --encoding cp1252\nselect * from t;`)).out).toBe('Jörg\n');
  });

  it('in UTF-16 without a byte-order mark is read only once it is named', async () => {
    const path = file('unmarked.sql', Buffer.from(SCRIPT, 'utf16le'));
    expect((await here.script(`.read ${path}`)).err).toMatch(/--encoding.*utf-16le/);
    const { out } = await here.script(`.read ${path} --encoding utf-16le\nselect * from town;`);
    expect(out).toBe('done\nZürich\n東京\n');
  });

  it('that was redirected is also checked before any of it runs', async () => {
    const path = file('stdin.sql', Buffer.from(`${'select 1;\n'.repeat(50_000)}-- \xfc`, 'latin1'));
    const pieces = streamScript(createReadStream('', { fd: openSync(path, 'r') }), null);
    await expect(pieces.next()).rejects.toThrow('standard input is not UTF-8 text (see line 50001)');
  });

  it('may not hold a NUL, at which SQL would end', async () => {
    const { ok, err } = await here.script("create table t(a);\ninsert into t values ('a\0b');");
    expect(ok).toBe(false);
    expect(err).toContain('line 2: Error: the line contains a NUL character');
    expect((await here.script('select count(*) from t;')).out).toBe('0\n');
  });

  it('that names a missing file reports that', async () => {
    expect((await here.script(`.read ${join(folder, 'nowhere.sql')}`)).err).toContain('IO_ERROR');
  });
});

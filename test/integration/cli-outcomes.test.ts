/**
 * Tests the command against servers without storage nodes. It reports no false success, and destroys no file.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, readdir, readFile, rm, stat, symlink, writeFile } from 'node:fs/promises';
import { createServer, type RequestListener } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { writeWhole } from '../../cli/text/write-file.ts';
import { newKeyText, parseMasterKeys } from '../../src/adapters/encryption/master-keys.ts';
import { startTestServer } from '../support/clients/hrana-server.ts';
import { MAIN } from '../support/processes/real-cluster.ts';
import { copyInUse, readDatabase } from '../support/sqlite/database-files.ts';

vi.setConfig({ testTimeout: 120_000 });
let folder: string;

beforeEach(async () => {
  folder = await mkdtemp(join(tmpdir(), 'tidemark-outcomes-'));
});
afterEach(() => rm(folder, { recursive: true }));

async function tidemark(url: string, args: readonly string[], isRead = true) {
  const env = { ...process.env, TIDEMARK_URL: url };
  const child = spawn(process.execPath, [MAIN, ...args], { cwd: folder, env });
  let text = '';
  if (!isRead) child.stdout.destroy();
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk) => (text += chunk));
  const [code] = await once(child, 'close');
  return { code, text };
}

async function serve(listener: RequestListener): Promise<string> {
  const server = createServer(listener);
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

/** Starts a compute node whose only storage node has `status`. */
function serveStatus(status: object): Promise<string> {
  const node = { nodeId: 'az1-a', az: 'az1', address: 'a:1', reachable: true };
  const idle = { version: '1', uptimeMs: 1, diskBytes: 1, memoryBytes: 1, segments: [], lastScrubMicros: 0 };
  const report = {
    ...{ computeId: 'c\u001b[2J', version: '1', url: 'there', uptimeMs: 1, clusterId: 'x', windows: {} },
    ...{ level: { level: 11, possible: 11 }, computeNodes: [], statements: [] },
    redundancy: { state: 'unknown', metadataCopies: 6, volumes: null, failedNodes: [], vacatedNodes: [] },
    nodes: [{ ...node, status: { ...idle, ...status } }],
    volumes: ['main', 'shop'].map((name) => ({ name, open: false, status: null, engine: null })),
  };
  return serve((_, response) => response.end(JSON.stringify(report)));
}

describe('keys', () => {
  const [newest, old] = [newKeyText(), newKeyText()];
  const idOf = (key: string): string => parseMasterKeys(key, 'the test').newest.id;

  it.each([
    ['no key', '', 1],
    ['a key of another file', idOf(newKeyText()), 1],
    ['the old key', idOf(old), 1],
    ['the newest key', idOf(newest), 0],
  ])('retire, at a cluster that uses %s', async (_, masterKey, code) => {
    const path = join(folder, 'key');
    await writeFile(path, `${newest}\n${old}\n`, { mode: 0o640 });
    const { mode } = await stat(path);
    expect((await tidemark(await serveStatus({ masterKey }), ['keys', 'retire', 'key'])).code).toBe(code);
    expect(await readFile(path, 'utf8')).toBe(code === 0 ? `${newest}\n` : `${newest}\n${old}\n`);
    expect((await stat(path)).mode).toBe(mode);
  });

  it('create makes the folder, and overwrites no key', async () => {
    expect((await tidemark('', ['keys', 'create', 'etc/tidemark/key'])).code).toBe(0);
    expect((await tidemark('', ['keys', 'create', 'etc/tidemark/key'])).text).toContain('already exists');
  });
});

describe('status', () => {
  it('warns about a key that encrypts nothing, and escapes names', async () => {
    const { text } = await tidemark(await serveStatus({ masterKey: '', isKeyUnused: true }), ['status']);
    expect(text).toMatch(/az1-a is NOT encrypted.*delete its data directory/s);
    expect(text).toContain('c\\x1b[2J');
  });

  it('takes a name for a volume', async () => {
    const { text } = await tidemark(await serveStatus({}), ['status', 'shop', '--json']);
    expect(JSON.parse(text).volumes).toMatchObject([{ name: 'shop' }]);
  });
});

describe('output files', () => {
  it('export removes the journals of the file that it replaces', async () => {
    for (const end of ['', '-wal', '-shm', '-journal']) await writeFile(join(folder, `a.db${end}`), 'old');
    const url = await serve((_, response) => response.end('new'));
    expect((await tidemark(url, ['export', 'main', 'a.db', '--force'])).code).toBe(0);
    expect(await readdir(folder)).toEqual(['a.db']);
    expect(await readFile(join(folder, 'a.db'), 'utf8')).toBe('new');
  });

  it.each([
    ['is open in WAL mode', 'PRAGMA journal_mode = WAL; CREATE TABLE t (a); BEGIN'],
    ['has a transaction', 'CREATE TABLE t (a); BEGIN IMMEDIATE'],
  ])('neither an export nor a restore replaces a database that %s', async (_, script) => {
    const program = new DatabaseSync(join(folder, 'a.db'));
    program.exec(script);
    await symlink('a.db', join(folder, 'link.db'));
    const url = await serve((_, response) => response.end('new'));
    for (const args of [
      ['export', 'main', 'a.db'],
      ['restore', folder, 'main', '--file', 'link.db'],
    ])
      expect(await tidemark(url, [...args, '--force'])).toEqual({
        code: 1,
        text: expect.stringContaining('IN_USE'),
      });
    program.exec('INSERT INTO t VALUES (1); COMMIT');
    program.close();
    expect(readDatabase(join(folder, 'a.db'), 'SELECT a FROM t')).toEqual([[1]]);
  });

  it('export replaces a database that no program uses, with the log that a crash has left', async () => {
    copyInUse(join(folder, 'used.db'), join(folder, 'a.db'), 'PRAGMA journal_mode = WAL; CREATE TABLE t (a)');
    const url = await serve((_, response) => response.end('new'));
    expect(await tidemark(url, ['export', 'main', 'a.db', '--force'])).toEqual({
      code: 0,
      text: expect.stringMatching(/^3 B into a.db .*\n$/),
    });
    expect((await readdir(folder)).filter((name) => name.startsWith('a.db'))).toEqual(['a.db']);
    expect(await readFile(join(folder, 'a.db'), 'utf8')).toBe('new');
  });

  it('an export that breaks off leaves the old file and its journal', async () => {
    for (const name of ['a.db', 'a.db-wal']) await writeFile(join(folder, name), 'old');
    const url = await serve((_, response) => response.write('ne', () => response.destroy()));
    expect((await tidemark(url, ['export', 'main', 'a.db', '--force'])).code).toBe(1);
    expect((await readdir(folder)).sort()).toEqual(['a.db', 'a.db-wal']);
    expect(await readFile(join(folder, 'a.db'), 'utf8')).toBe('old');
  });

  it('a write that fails leaves the old file', async () => {
    const path = join(folder, 'dump.sql');
    await writeFile(path, 'old');
    const failing = writeWhole(path, async (file) => {
      await file.writeFile('half');
      throw new Error('lost');
    });
    await expect(failing).rejects.toThrow('lost');
    expect([await readdir(folder), await readFile(path, 'utf8')]).toEqual([['dump.sql'], 'old']);
  });
});

describe('a script', () => {
  async function sqlServer(): Promise<string> {
    const server = await startTestServer();
    onTestFinished(() => server.close());
    return server.url;
  }

  it('fails when it ends inside a transaction with writes', async () => {
    const url = await sqlServer();
    const cut = await tidemark(url, ['sql', '-e', 'BEGIN; CREATE TABLE t(a)']);
    expect(cut).toEqual({ code: 1, text: expect.stringContaining('ended inside a transaction') });
    expect((await tidemark(url, ['sql', '-e', 'BEGIN; SELECT 1'])).code).toBe(0);
  });

  it('does all its writes when its output is not read', async () => {
    const url = await sqlServer();
    const many =
      'WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 30000) SELECT i FROM n';
    const args = ['sql', '--csv', '-e', many, '-e', '.print done', '-e', 'CREATE TABLE last(a)'];
    expect(await tidemark(url, args, false)).toEqual({ code: 0, text: '' });
    expect((await tidemark(url, ['sql', '-e', '.tables'])).text).toBe('last\n');
    expect(await tidemark(url, ['sql', '--csv', '-e', many], false)).toEqual({ code: 0, text: '' });
  });
});

it('console shows why the compute node refuses', async () => {
  const refusal = JSON.stringify({ code: 'FORBIDDEN', message: 'this compute node accepts only TLS' });
  const url = await serve((_, response) => response.writeHead(403).end(refusal));
  expect(await tidemark(url, ['console', '--no-open'])).toEqual({
    code: 1,
    text: expect.stringContaining('accepts only TLS'),
  });
});

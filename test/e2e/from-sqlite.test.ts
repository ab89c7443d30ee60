/**
 * Follows docs/from-sqlite.md: its files, commands and output, as written and in order. Only the port differs,
 * and the cluster has one storage process and the longest deadlines.
 */
import { type ChildProcess, exec, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, expect, it } from 'vitest';
import type { BackupStatus } from '../../compute-node/backup/status.ts';
import { MAX_DEADLINE_FACTOR } from '../../src/base/deadlines.ts';
import { freePort } from '../support/free-port.ts';
import { MAIN } from '../support/real-cluster.ts';
import { until } from '../support/until.ts';

const ROOT = resolve(import.meta.dirname, '../..');
/** A fenced block, with the line of text that introduces it. */
const BLOCK = /^([^\n]*)\n\n```(\w+)\n(.*?)^```/gms;
const port = await freePort();
const url = `http://127.0.0.1:${port}`;
const page = readFileSync(join(ROOT, 'docs/from-sqlite.md'), 'utf8').replaceAll('http://127.0.0.1:8080', url);
const folder = mkdtempSync(join(tmpdir(), 'tidemark-guide-'));
const options = {
  cwd: folder,
  env: {
    ...process.env,
    NO_COLOR: '1',
    TIDEMARK_PORT: String(port),
    TIDEMARK_URL: url,
    TIDEMARK_DEADLINE_FACTOR: String(MAX_DEADLINE_FACTOR),
  },
};
let cluster: ChildProcess | undefined;

afterAll(async () => {
  await stopCluster();
  rmSync(folder, { recursive: true, force: true });
});

function withoutNpx(command: string): string {
  return command.replace(/^npx tidemark/, `node "${MAIN}"`).replace(/^node/, `exec "${process.execPath}"`);
}

async function stopCluster(): Promise<void> {
  if (cluster?.exitCode === null && cluster.kill('SIGINT')) await once(cluster, 'exit');
}

async function restartCluster(command: string): Promise<void> {
  await stopCluster();
  const child = spawn(`${withoutNpx(command)} --storage-processes 1`, { ...options, shell: true });
  cluster = child;
  let output = '';
  await new Promise((ready, failed) => {
    for (const stream of [child.stdout, child.stderr])
      stream.on('data', (chunk) => {
        output += chunk;
        if (output.includes('Ready in')) ready(null);
      });
    child.once('exit', () => failed(new Error(`${command} ended:\n${output}`)));
  });
}

/** Waits over HTTP for the state in which the guide's reader stops repeating `backup status`. */
async function untilBackedUp(): Promise<void> {
  const request = async (method: string, path: string) => (await fetch(url + path, { method })).json();
  await expect.poll(() => request('POST', '/-/volumes/shop/backup')).toMatchObject({ isCurrent: true });
  await until(async () => {
    const { volumes } = (await request('GET', '/-/backup')) as BackupStatus;
    const shop = volumes.find(({ name }) => name === 'shop');
    const isRestorable =
      shop?.lagMs === 0 && shop.copying === null && shop.backup?.restorable[0] !== undefined;
    return isRestorable && volumes.every(({ error }) => error === null);
  });
}

/** Replaces what differs between runs: times, LSNs, durations, sizes and the widths of columns. */
function normalized(output: string): string {
  return output
    .replaceAll(` --url ${url}`, '')
    .replace(/\d{4}-\d\d-\d\dT[\d:.]+Z/g, 'TIME')
    .replace(/(lsn:|LSN )\d+/g, '$1N')
    .replace(/\b(?:\d+ min )?[\d.]+ m?s\b/g, 'DURATION')
    .replace(/\b[\d.]+ KiB\b/g, 'SIZE')
    .replace(/ +/g, ' ')
    .trim();
}

/** The output that the page shows, in which `…` stands for lines that it leaves out. */
function patternOf(shown: string): RegExp {
  const literal = normalized(shown).replace(/[.*+?^${}()|[\]\\]/g, '\\$&');
  return new RegExp(`^${literal.replaceAll('…', '.*')}$`, 's');
}

it('works from the import to the restore', { timeout: 900_000 }, async () => {
  symlinkSync(join(ROOT, 'node_modules'), join(folder, 'node_modules'));
  mkdirSync(join(folder, 'migrations'));
  const commands: string[] = [];
  for (const [, introduction = '', language, text = ''] of page.matchAll(BLOCK)) {
    if (language === 'sh') await restartCluster(text.trim());
    else if (language === 'console')
      for (const step of text.split(/^\$ /m).slice(1)) {
        const [command = '', ...shown] = step.split('\n');
        if (command.endsWith('backup status')) await untilBackedUp();
        const { stdout } = await promisify(exec)(withoutNpx(command), options);
        expect(normalized(stdout), command).toMatch(patternOf(shown.join('\n')));
        commands.push(`$ ${command}`);
      }
    else writeFileSync(join(folder, /Save \w+ as `(.+)`:$/.exec(introduction)![1]!), text);
  }
  expect(commands).toEqual(page.match(/^\$ .*/gm));
});

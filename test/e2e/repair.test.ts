/**
 * Follows the walk-through in docs/operation/repair.md. Only the ports and deadlines differ. Each line of a block of `sh` starts
 * a process, and `status` is repeated until it shows what the page does.
 */
import { type ChildProcess, exec, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, it, onTestFinished } from 'vitest';
import { MAX_DEADLINE_FACTOR } from '../../src/base/deadlines.ts';
import { freePort } from '../support/network/free-port.ts';
import { BLOCK, normalized, patternOf, untilFirstLine, withoutNpx } from '../support/processes/guide.ts';

it('replaces a lost storage node as the guide shows', { timeout: 600_000 }, async () => {
  const whole = readFileSync(join(import.meta.dirname, '../../docs/operation/repair.md'), 'utf8');
  let page = whole.slice(whole.indexOf('## A repair from start to end'), whole.indexOf('## Progress'));
  const ports = new Map<string, number>();
  for (const address of new Set(page.match(/127\.0\.0\.1:\d+/g))) ports.set(address, await freePort());
  page = page.replace(/127\.0\.0\.1:\d+/g, (address) => `127.0.0.1:${ports.get(address)}`);
  const port = ports.get('127.0.0.1:8080');
  const cwd = mkdtempSync(join(tmpdir(), 'tidemark-guide-'));
  const env = {
    ...process.env,
    NO_COLOR: '1',
    TIDEMARK_PORT: String(port),
    TIDEMARK_URL: `http://127.0.0.1:${port}`,
    TIDEMARK_CACHE_DIR: join(cwd, 'cache'),
    TIDEMARK_JOURNAL_BYTES: '8MiB',
    TIDEMARK_DEADLINE_FACTOR: String(MAX_DEADLINE_FACTOR),
  };
  const running = new Map<string, ChildProcess>();
  const stop = async (child: ChildProcess, signal: NodeJS.Signals): Promise<void> => {
    if (child.exitCode === null && child.signalCode === null && child.kill(signal)) await once(child, 'exit');
  };
  onTestFinished(async () => {
    await Promise.all([...running.values()].map((child) => stop(child, 'SIGKILL')));
    rmSync(cwd, { recursive: true, force: true });
  });

  const commands: string[] = [];
  const start = async (block: string): Promise<void> => {
    const [, TIDEMARK_NODES] = /^export TIDEMARK_NODES=(\S+)/.exec(block) ?? [];
    for (const command of block.match(/^npx .*/gm) ?? []) {
      const child = spawn(withoutNpx(command), { cwd, env: { ...env, TIDEMARK_NODES }, shell: true });
      running.set(command, child);
      await untilFirstLine(child);
    }
  };
  const run = async (step: string): Promise<void> => {
    const [command = '', ...shown] = step.split('\n');
    const output = async (): Promise<string> =>
      normalized((await promisify(exec)(withoutNpx(command), { cwd, env })).stdout);
    const pattern = patternOf(shown.join('\n'));
    if (command.endsWith(' status')) await expect.poll(output, { interval: 2_000 }).toMatch(pattern);
    else expect(await output(), command).toMatch(pattern);
    commands.push(`$ ${command}`);
  };
  for (const [, introduction = '', language, text = ''] of page.matchAll(BLOCK)) {
    for (const [, words] of introduction.matchAll(/in the terminal of `(.+?)`/g))
      await stop([...running].find(([command]) => command.includes(` ${words} `))![1], 'SIGINT');
    if (language === 'sh') await start(text);
    else for (const step of text.split(/^\$ /m).slice(1)) await run(step);
  }
  expect(commands).toEqual(page.match(/^\$ .*/gm));
});

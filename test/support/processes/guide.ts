/**
 * Follows a guide: its files, commands and output, as written and in order. Only the port differs, and the cluster
 * has one storage process and the longest deadlines. A block of `sh` starts or restarts the cluster. `followGuide` returns
 * its URL, and it runs until the test ends.
 */
import { type ChildProcess, exec, spawn } from 'node:child_process';
import { once } from 'node:events';
import {
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { expect, onTestFinished } from 'vitest';
import { MAX_DEADLINE_FACTOR } from '../../../src/base/deadlines.ts';
import { freePort } from '../network/free-port.ts';
import { MAIN } from './real-cluster.ts';

const ROOT = resolve(import.meta.dirname, '../../..');
/** A fenced block, with the line of text that introduces it. */
export const BLOCK = /^([^\n]*)\n\n```(\w+)\n(.*?)^```/gms;

export async function followGuide(
  path: string,
  before?: (command: string, url: string) => Promise<void>,
): Promise<string> {
  const port = await freePort();
  const url = `http://127.0.0.1:${port}`;
  const page = readFileSync(join(ROOT, path), 'utf8').replaceAll('http://127.0.0.1:8080', url);
  const cwd = mkdtempSync(join(tmpdir(), 'tidemark-guide-'));
  const env: NodeJS.ProcessEnv = {
    // A guide may run vitest, which must not take itself for a worker of this one.
    ...Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith('VITEST'))),
    NO_COLOR: '1',
    TIDEMARK_PORT: String(port),
    TIDEMARK_URL: url,
    TIDEMARK_DEADLINE_FACTOR: String(MAX_DEADLINE_FACTOR),
  };
  let cluster: ChildProcess | undefined;
  const stopCluster = async (): Promise<void> => {
    if (cluster?.exitCode === null && cluster.kill('SIGINT')) await once(cluster, 'exit');
  };
  onTestFinished(async () => {
    await stopCluster();
    rmSync(cwd, { recursive: true, force: true });
  });

  mkdirSync(join(cwd, 'node_modules'));
  symlinkSync(ROOT, join(cwd, 'node_modules/tidemark'));
  for (const name of readdirSync(join(ROOT, 'node_modules')).filter(
    (one) => !/^(?:\.vite|tidemark$)/.test(one),
  ))
    symlinkSync(join(ROOT, 'node_modules', name), join(cwd, 'node_modules', name));
  mkdirSync(join(cwd, 'migrations'));
  const commands: string[] = [];
  for (const [, introduction = '', language, text = ''] of page.matchAll(BLOCK)) {
    if (language === 'sh') {
      await stopCluster();
      cluster = spawn(`${withoutNpx(text.trim())} --storage-processes 1`, { cwd, env, shell: true });
      await untilReady(cluster);
    } else if (language === 'console')
      for (const step of text.split(/^\$ /m).slice(1)) {
        const [command = '', ...shown] = step.split('\n');
        await before?.(command, url);
        const [, variable, inner = command] = /^export (\w+)=\$\((.*)\)$/.exec(command) ?? [];
        const { stdout } = await promisify(exec)(withoutNpx(inner), { cwd, env });
        if (variable !== undefined) env[variable] = stdout.trim();
        else
          expect(normalized(stdout.replaceAll(` --url ${url}`, '')), command).toMatch(
            patternOf(shown.join('\n')),
          );
        commands.push(`$ ${command}`);
      }
    else writeFileSync(join(cwd, /Save \w+ as `(.+)`:$/.exec(introduction)![1]!), text);
  }
  expect(commands).toEqual(page.match(/^\$ .*/gm));
  return url;
}

export function withoutNpx(command: string): string {
  return command.replace(/^npx tidemark/, `node "${MAIN}"`).replace(/^node/, `exec "${process.execPath}"`);
}

function untilReady(cluster: ChildProcess): Promise<void> {
  let output = '';
  return new Promise((ready, failed) => {
    for (const stream of [cluster.stdout, cluster.stderr])
      stream?.on('data', (chunk) => {
        output += chunk;
        if (output.includes('Ready in')) ready();
      });
    cluster.once('exit', () => failed(new Error(`the cluster ended:\n${output}`)));
  });
}

/** Waits for the line that a storage node or a compute node prints when it is ready. */
export function untilFirstLine(child: ChildProcess): Promise<void> {
  let log = '';
  child.stderr?.on('data', (chunk) => {
    log += chunk;
  });
  return new Promise((ready, failed) => {
    child.stdout?.once('data', () => ready());
    child.once('exit', () => failed(new Error(`a process ended:\n${log}`)));
  });
}

/** Replaces what differs between runs: times, LSNs, durations, sizes and the widths of columns. */
export function normalized(output: string): string {
  return output
    .replace(/\d{4}-\d\d-\d\dT[\d:.]+Z/g, 'TIME')
    .replace(/(lsn:|LSN )\d+/g, '$1N')
    .replace(/\b(?:\d+ min )?[\d.]+ m?s\b/g, 'DURATION')
    .replace(/\b[\d.]+ KiB\b/g, 'SIZE')
    .replace(/ +/g, ' ')
    .trim();
}

/** The output that the page shows, in which `…` stands for lines that it leaves out. */
export function patternOf(shown: string): RegExp {
  const literal = normalized(shown).replace(/[.*+?^${}()|[\]\\]/g, '\\$&');
  return new RegExp(`^${literal.replaceAll('…', '.*')}$`, 's');
}

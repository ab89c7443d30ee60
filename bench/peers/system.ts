/** Installs Debian packages for the other systems, and finds the users to run them as. */
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { TidemarkError } from '../../src/base/errors.ts';

export interface User {
  readonly uid: number;
  readonly gid: number;
}

/** Some programs refuse to run as root. Returns null if this process is not root and needs no other user. */
export function findUser(name: string): User | null {
  if (process.getuid?.() !== 0) return null;
  const id = (flag: string): number => Number(execFileSync('id', [flag, name], { encoding: 'utf8' }));
  return { uid: id('-u'), gid: id('-g') };
}

export async function install(packages: readonly string[], print: (text: string) => void): Promise<void> {
  print(`Installing ${packages.join(', ')}…`);
  const child = spawn('apt-get', ['install', '--yes', '--no-install-recommends', ...packages], {
    stdio: ['ignore', 'ignore', 'pipe'],
    env: { ...process.env, DEBIAN_FRONTEND: 'noninteractive' },
  });
  let output = '';
  child.stderr.on('data', (chunk) => {
    output = `${output}${chunk}`.slice(-2_000);
  });
  const [code] = (await once(child, 'exit')) as [number | null];
  if (code === 0) return;
  throw new TidemarkError('UNAVAILABLE', `${packages.join(', ')} could not be installed: ${output.trim()}`, {
    nextStep: 'Install it manually, or use --peers present.',
  });
}

/** Returns the program's path, or null if it is not on the PATH. */
export function findProgram(name: string): string | null {
  const folders = (process.env.PATH ?? '').split(delimiter).filter((folder) => folder !== '');
  return folders.map((folder) => join(folder, name)).find((path) => existsSync(path)) ?? null;
}

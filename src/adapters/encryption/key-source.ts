/**
 * Where a process gets its master keys: the text itself, a file, or what a command prints (any key management
 * system has one).
 */
import { execFile } from 'node:child_process';
import { readFile } from 'node:fs/promises';
import { promisify } from 'node:util';
import { TidemarkError } from '../../base/errors.ts';
import { type MasterKeys, parseMasterKeys } from './master-keys.ts';

const COMMAND_TIMEOUT_MS = 60_000;

export type KeySource =
  | { readonly kind: 'text'; readonly text: string }
  | { readonly kind: 'file'; readonly path: string }
  | { readonly kind: 'command'; readonly command: string };

/** By the variables that nodes take, for processes that have no settings. null: none is set. */
export function keySourceIn(env: Readonly<Record<string, string | undefined>>): KeySource | null {
  if (env.TIDEMARK_ENCRYPTION_KEY_FILE) return { kind: 'file', path: env.TIDEMARK_ENCRYPTION_KEY_FILE };
  if (env.TIDEMARK_ENCRYPTION_KEY_COMMAND)
    return { kind: 'command', command: env.TIDEMARK_ENCRYPTION_KEY_COMMAND };
  return env.TIDEMARK_ENCRYPTION_KEY ? { kind: 'text', text: env.TIDEMARK_ENCRYPTION_KEY } : null;
}

/** Throws BAD_REQUEST or IO_ERROR, and tells nothing of a key. */
export async function readMasterKeys(source: KeySource): Promise<MasterKeys> {
  switch (source.kind) {
    case 'text':
      return parseMasterKeys(source.text.replaceAll(/[\s,]+/g, '\n'), 'the encryption key');
    case 'file':
      return parseMasterKeys(await contentOf(source.path), source.path);
    case 'command':
      return parseMasterKeys(await outputOf(source.command), 'what the encryption key command printed');
    default:
      return source satisfies never;
  }
}

async function contentOf(path: string): Promise<string> {
  try {
    return await readFile(path, 'utf8');
  } catch (cause) {
    throw new TidemarkError(
      'IO_ERROR',
      `the encryption key file cannot be read: ${(cause as Error).message}`,
      { cause, nextStep: 'Check its path and permissions. `tidemark keys create FILE` makes a new one.' },
    );
  }
}

async function outputOf(command: string): Promise<string> {
  try {
    const { stdout } = await promisify(execFile)('/bin/sh', ['-c', command], { timeout: COMMAND_TIMEOUT_MS });
    return stdout;
  } catch (error) {
    // Not as the cause: it has what the command printed.
    const { code, killed, stderr } = error as { code?: unknown; killed?: boolean; stderr?: string };
    const how = killed === true ? `took longer than ${COMMAND_TIMEOUT_MS / 1_000} s` : `ended with ${code}`;
    const said = stderr?.trim().split('\n').at(-1) ?? '';
    throw new TidemarkError(
      'IO_ERROR',
      `the encryption key command ${how}${said === '' ? '' : `: ${said}`}`,
      { nextStep: 'Run it in a shell: it must print the master key, and end with 0.' },
    );
  }
}

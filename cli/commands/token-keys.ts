/**
 * `tidemark token keygen`, `rotate` and `retire` manage a pair of files: NAME.key signs tokens, and NAME.pub has its
 * public half, followed by those of the keys that it has superseded.
 */
import { generateKeyPairSync, type KeyObject } from 'node:crypto';
import { readFile, writeFile } from 'node:fs/promises';
import type { Command } from 'commander';
import { AdminClient } from '../../client/remote/admin.ts';
import { readSigningKey } from '../../compute-node/server/access/signing-key.ts';
import {
  fingerprintOf,
  isKeySetText,
  parseTokenKeys,
  SUPERSEDED_MARK,
  type TokenKey,
} from '../../compute-node/server/access/token-keys.ts';
import type { ClusterReport } from '../../compute-node/server/admin/api.ts';
import { badRequest, TidemarkError, unlessThrown } from '../../src/base/errors.ts';
import { isInUse, lastUseText } from '../reports/findings-report.ts';
import type { CliContext } from '../terminal/context.ts';
import { printable } from '../terminal/width.ts';
import { writeWhole } from '../text/write-file.ts';
import { targetCommand, type TargetFlags, targetOf } from './target-options.ts';

export const DEFAULT_KEY_NAME = 'tidemark-token';
const ALGORITHMS = ['EdDSA', 'ES256', 'RS256'] as const;

interface KeygenFlags {
  readonly algorithm: string;
  readonly json?: boolean;
}

interface KeyFiles {
  readonly privateKey: string;
  readonly publicKey: string;
}

export function addTokenKeyCommands(token: Command, context: CliContext): void {
  const filesOf = (name: string): KeyFiles => ({ privateKey: `${name}.key`, publicKey: `${name}.pub` });
  const named = (command: Command): Command =>
    command.argument('[NAME]', 'base name of the two files', DEFAULT_KEY_NAME);

  named(token.command('keygen'))
    .description('Create a key pair: NAME.key signs tokens, and compute nodes verify them with NAME.pub.')
    .option('--algorithm <NAME>', `signature algorithm: ${ALGORITHMS.join(', ')}`, 'EdDSA')
    .option('--json', 'print JSON')
    .action(async (name: string, { algorithm, json }: KeygenFlags) => {
      const { privateKey, publicKey } = newKeys(algorithm);
      const files = filesOf(name);
      await writeNew(files.privateKey, privatePem(privateKey), 0o600);
      await writeNew(files.publicKey, publicPem(publicKey), 0o644);
      context.stdout.write(
        json === true
          ? `${JSON.stringify(files)}\n`
          : `${files.privateKey} signs tokens: keep it secret.\n${files.publicKey} verifies them: start each compute node with --auth-keys ${files.publicKey}\n`,
      );
    });

  named(token.command('rotate'))
    .description(
      'Replace NAME.key by a new key. NAME.pub keeps the old one as superseded, so its tokens stay valid.',
    )
    .action(async (name: string) => {
      const files = filesOf(name);
      const { old, fresh } = await rotateTokenKey(files);
      context.stdout.write(
        `${files.privateKey} is now key ${fresh}. ${files.publicKey} has it too, and keeps key ${old} as superseded.\n` +
          `Copy ${files.publicKey} to the --auth-keys of every compute node, and then ${files.privateKey} over every other copy of it.\n` +
          `\`tidemark status\` shows who still uses the old key. When nobody does, run: tidemark token retire ${name}\n`,
      );
    });

  named(targetCommand(token, 'retire'))
    .description(
      'Remove the superseded keys from NAME.pub, unless the cluster has seen a token of theirs that is still valid.',
    )
    .option('--force', 'do not ask the cluster, and end those tokens: for a stolen key')
    .action(async (name: string, flags: TargetFlags & { readonly force?: boolean }) => {
      const path = filesOf(name).publicKey;
      const keys = await readPublicKeys(path);
      const retired = keys.filter(({ isSuperseded }) => isSuperseded).map(fingerprintOf);
      if (retired.length === 0) return void context.stdout.write(`${path} has no superseded key.\n`);
      if (flags.force !== true) {
        const admin = new AdminClient(targetOf(flags, context));
        refuseWhileNeeded(await admin.call('GET /-/status', { query: { limit: 1 } }), retired);
      }
      await replace(path, publicText(keys.filter((key) => !retired.includes(fingerprintOf(key)))));
      context.stdout.write(
        `Removed key ${retired.join(' and ')} from ${path}. Its tokens end when the --auth-keys of every compute node has this file.\n`,
      );
    });
}

/** Returns the fingerprints. The public file changes first, so a repetition after a crash loses no key. */
export async function rotateTokenKey(
  files: KeyFiles,
): Promise<{ readonly old: string; readonly fresh: string }> {
  const { publicKey: old } = await readSigningKey(files.privateKey, 'NAME');
  const others = (await readPublicKeys(files.publicKey)).filter(({ key }) => !key.equals(old.key));
  const { privateKey, publicKey: key } = newKeys(old.algorithms[0] as string);
  await replace(files.publicKey, publicText([{ key }, { ...old, isSuperseded: true }, ...others]));
  await replace(files.privateKey, privatePem(privateKey));
  return { old: fingerprintOf(old), fresh: fingerprintOf({ key }) };
}

/** Rejects with BAD_REQUEST if the public file beside the key, or that of TIDEMARK_AUTH_KEYS, marks it as superseded. */
export async function refuseSupersededKey(path: string, own: TokenKey, { env }: CliContext): Promise<void> {
  for (const file of [path.replace(/(?:\.key)?$/, '.pub'), env.TIDEMARK_AUTH_KEYS ?? '']) {
    const text = await readFile(file, 'utf8').catch(() => '');
    const listed = unlessThrown(() => parseTokenKeys(text), []);
    if (listed.some(({ key, isSuperseded }) => isSuperseded && key.equals(own.key)))
      throw superseded(path, file);
  }
}

export function superseded(path: string, witness: string): TidemarkError {
  return badRequest(`the key in ${path} has been superseded, according to ${witness}`, {
    nextStep:
      'Replace the file by the one that `tidemark token rotate` has written, or name that one with --key.',
  });
}

function refuseWhileNeeded(report: ClusterReport, retired: readonly string[]): void {
  const { computeNodes, findings = [], tokenKeys = [], url } = report;
  const refusal = (code: 'UNAVAILABLE' | 'WRONG_CLUSTER' | 'IN_USE', message: string, step: string) =>
    new TidemarkError(code, printable(message), {
      nextStep: `No key was removed. ${step} To end the old tokens now, add --force.`,
    });
  const silent = computeNodes.find(({ reachable }) => !reachable);
  if (silent !== undefined)
    throw refusal('UNAVAILABLE', `compute node ${silent.computeId} does not respond`, 'Start it, and retry.');
  const known = tokenKeys.filter(({ fingerprint }) => retired.includes(fingerprint));
  if (known.length === 0)
    throw refusal(
      'WRONG_CLUSTER',
      `the cluster at ${url} reports none of the superseded keys`,
      'Check --url.',
    );
  const unfinished = findings.find(({ kind }) => kind === 'token-keys' || kind === 'signing-key');
  if (unfinished !== undefined) throw refusal('IN_USE', unfinished.problem, unfinished.remedy);
  if (known.some(({ isSuperseded }) => !isSuperseded))
    throw refusal(
      'IN_USE',
      'the compute nodes do not have the new key yet',
      'Copy the file to their --auth-keys.',
    );
  for (const { fingerprint, use } of known) {
    if (!isInUse(use, Date.now())) continue;
    const until =
      use.untilMs === null ? 'never expires' : `is valid until ${new Date(use.untilMs).toISOString()}`;
    const message = `a token of key ${fingerprint} ${until}, and the key was last used ${lastUseText(use, Date.now())}`;
    throw refusal('IN_USE', message, 'Give its clients new tokens.');
  }
}

async function readPublicKeys(path: string): Promise<readonly TokenKey[]> {
  const nextStep = 'Give the NAME of two files that `tidemark token keygen` has created.';
  const text = await readFile(path, 'utf8').catch((cause: Error) => {
    throw badRequest(`cannot read ${path}: ${cause.message}`, { cause, nextStep });
  });
  if (isKeySetText(text)) throw badRequest(`${path} is a key set, and not PEM`, { nextStep });
  try {
    return parseTokenKeys(text);
  } catch (cause) {
    throw badRequest(`${path} cannot be used: ${(cause as Error).message}`, { cause, nextStep });
  }
}

function publicText(keys: readonly Pick<TokenKey, 'key' | 'isSuperseded'>[]): string {
  return keys
    .map(({ key, isSuperseded }) => (isSuperseded ? `${SUPERSEDED_MARK}\n` : '') + publicPem(key))
    .join('');
}

function publicPem(key: KeyObject): string {
  return key.export({ type: 'spki', format: 'pem' }) as string;
}

function privatePem(key: KeyObject): string {
  return key.export({ type: 'pkcs8', format: 'pem' }) as string;
}

function replace(path: string, text: string): Promise<void> {
  return writeWhole(path, (file) => file.writeFile(text));
}

function newKeys(algorithm: string): { readonly privateKey: KeyObject; readonly publicKey: KeyObject } {
  switch (algorithm) {
    case 'EdDSA':
      return generateKeyPairSync('ed25519');
    case 'ES256':
      return generateKeyPairSync('ec', { namedCurve: 'P-256' });
    case 'RS256':
      return generateKeyPairSync('rsa', { modulusLength: 3_072 });
    default:
      throw badRequest(`"${algorithm}" is not a supported token algorithm`, {
        nextStep: `Use one of ${ALGORITHMS.join(', ')}.`,
      });
  }
}

/** Writes a key file but never overwrites one, because that would invalidate all tokens it has signed. */
async function writeNew(path: string, content: string, mode: number): Promise<void> {
  try {
    await writeFile(path, content, { flag: 'wx', mode });
  } catch (cause) {
    if ((cause as NodeJS.ErrnoException).code !== 'EEXIST') throw cause;
    throw badRequest(`${path} already exists, and replacing it would invalidate its tokens`, {
      cause,
      nextStep:
        'Choose another name for the keys, or run `tidemark token rotate`, which keeps those tokens valid.',
    });
  }
}

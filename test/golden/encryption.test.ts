/**
 * The files of an encrypted directory and one encrypted value, as version 0.2.0 wrote them. Encryption draws
 * random bytes, so these are only read, and not compared with what today's code writes.
 */
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { parseMasterKeys } from '../../src/adapters/encryption/master-keys.ts';
import type { NodeId } from '../../src/log/lsn.ts';
import { openDataDirectory, raiseFormat } from '../../storage-node/adapters/data-directory.ts';

const MASTER_KEY = '02'.repeat(32);
const IDENTITY = '{"format":1004,"nodeId":"az1-a","crc32":186715179}\n';
const WRAPPED_KEY =
  '{"version":1,"key":"AaC/eSJwWPmkIri+Q+dfevSlpJ/BGvl6iIjhwMKnJR9E5WzT2eNt1Qn15S+40r8iPKBd1CFb73bK9Fa+WIthof39uh+M","crc32":1060550140}\n';
const VALUE = '012f832bed4f0cb173c6e79d9a00000000000103a39b9ba0fe74e3acded23b802aafcfed6fd6b5e4d4';

it('opens an encrypted directory of level 4 and decrypts its values', async ({ onTestFinished }) => {
  const path = await mkdtemp(join(tmpdir(), 'tidemark-golden-'));
  onTestFinished(() => rm(path, { recursive: true }));
  await writeFile(join(path, 'tidemark.json'), IDENTITY);
  await writeFile(join(path, 'encryption.json'), WRAPPED_KEY);
  const keys = parseMasterKeys(MASTER_KEY, 'the test');
  const directory = await openDataDirectory(path, 'az1-a' as NodeId, { keys });
  expect(directory.format).toBe(4);
  const value = directory.vault?.decrypt(Buffer.from(VALUE, 'hex'), Buffer.from('key'));
  expect(Buffer.from(value ?? []).toString()).toBe('Lisbon');
  await raiseFormat(directory, 4);
  expect(await readFile(join(path, 'tidemark.json'), 'utf8')).toBe(IDENTITY);
});

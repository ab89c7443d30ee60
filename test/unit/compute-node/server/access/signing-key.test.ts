import { generateKeyPairSync } from 'node:crypto';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, it } from 'vitest';
import { readSigningKey } from '../../../../../compute-node/server/access/signing-key.ts';
import { ed25519, pemOf } from '../../../../support/clients/token-maker.ts';

const PEM = { type: 'pkcs8', format: 'pem' } as const;
const folder = await mkdtemp(join(tmpdir(), 'tidemark-key-'));
const keys = ed25519();
const pem = String(keys.privateKey.export(PEM));

afterAll(() => rm(folder, { recursive: true }));

async function read(content: string | Buffer) {
  await writeFile(join(folder, 'key'), content);
  return readSigningKey(join(folder, 'key'), '--flag');
}

it('reads a key as Windows saves it', async () => {
  const text = `\uFEFF${pem.replaceAll('\n', '\r\n')}`;
  for (const content of [pem, text, Buffer.from(text, 'utf16le')])
    expect((await read(content)).publicKey.key.equals(keys.publicKey)).toBe(true);
});

it('says what is wrong with a key file', async () => {
  await expect(read(pemOf(keys))).rejects.toMatchObject({ nextStep: expect.stringContaining('public key') });
  await expect(read('')).rejects.toThrow('does not contain a private key');
  await expect(read(generateKeyPairSync('ed448').privateKey.export(PEM))).rejects.toThrow('would not accept');
  await expect(readSigningKey(folder, '--flag')).rejects.toThrow('cannot be read');
  await expect(readSigningKey(join(folder, 'none'), '--flag')).rejects.toThrow('does not exist');
  await expect(readSigningKey(pem, '--flag')).rejects.toThrow(/^--flag contains a key$/);
});

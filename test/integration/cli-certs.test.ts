/** `tidemark certs create` ends a host only when it is told to. */
import { execFile } from 'node:child_process';
import { mkdtempDisposable } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';
import { MAIN } from '../support/processes/real-cluster.ts';

it('keeps the earlier hosts of a certificate, and removes those that are named', async () => {
  await using folder = await mkdtempDisposable(join(tmpdir(), 'tidemark-test-'));
  const create = async (...flags: string[]) =>
    (await promisify(execFile)(process.execPath, [MAIN, 'certs', 'create', '--dir', folder.path, ...flags]))
      .stdout;
  await create('--host', 'a.example,10.0.0.1');
  expect(await create('--host', 'b.example')).toContain('for a.example, 10.0.0.1, b.example, localhost,');
  expect(await create('--if-needed', '--host', 'b.example,a.example')).toMatch(/^Kept/);
  await expect(create('--remove-host', 'c.example')).rejects.toThrow('is not a host of');
  await expect(create('--remove-host', 'localhost')).rejects.toThrow('always included');
  expect(await create('--if-needed', '--remove-host', 'A.example')).toMatch(
    /^Renewed.*for 10.0.0.1, b.example, localhost,/,
  );
});

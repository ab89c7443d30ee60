/**
 * Compares the public interface with its snapshot, so that every change of it shows in review. print.mjs lists
 * commands and their options, settings, routes and their response fields, exit codes, error codes, exports and types.
 * After an intended change, run `npx vitest run test/surface -u`.
 */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { beforeAll, expect, it } from 'vitest';

let printed: string;
beforeAll(async () => {
  const args = [join(import.meta.dirname, 'print.mjs'), join(import.meta.dirname, '../..')];
  printed = (await promisify(execFile)(process.execPath, args)).stdout;
}, 600_000);

it('has the interface of the snapshot', async () => {
  await expect(printed).toMatchFileSnapshot('interface.txt');
});

it('has no field that a decoder added, and no serialized Buffer', () => {
  expect(printed.split(/\s+/).filter((word) => /\._|\.data\[\]$/.test(word))).toEqual([]);
});

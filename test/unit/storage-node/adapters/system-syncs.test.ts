import { constants } from 'node:fs';
import { expect, it } from 'vitest';
import type { Logger } from '../../../../src/adapters/logger.ts';
import { isTidemarkError } from '../../../../src/base/errors.ts';
import { checkSystem, isSyncedByWrite } from '../../../../storage-node/adapters/system-syncs.ts';

it('trusts a synced write where it reaches the disk', () => {
  expect(isSyncedByWrite('linux', constants.O_DSYNC)).toBe(true);
  expect(isSyncedByWrite('darwin', 0x400000)).toBe(false);
  expect(isSyncedByWrite('linux', undefined)).toBe(false);
});

it('warns at startup about what a system cannot guarantee', () => {
  const output: string[] = [];
  const logger: Logger = { log: (level, message) => output.push(`${level}: ${message}`), with: () => logger };
  checkSystem(logger, 'linux');
  expect(output).toEqual([]);
  checkSystem(logger, 'darwin');
  expect(output).toEqual([expect.stringMatching(/^warn: on macOS a power failure/)]);
  expect(() => checkSystem(logger, 'win32')).toThrow(
    expect.toSatisfy((error) => isTidemarkError(error, 'UNSUPPORTED')),
  );
});

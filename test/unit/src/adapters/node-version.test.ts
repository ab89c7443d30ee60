import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { NEEDED_NODE, nodeTooOld } from '../../../../src/adapters/node-version.js';

const read = (file: string) =>
  JSON.parse(readFileSync(new URL(`../../../../${file}`, import.meta.url), 'utf8'));

it('names the version that is needed, and the one that runs', () => {
  for (const version of ['20.19.0', '20.20.2', '22.0.0', '100.1.0']) expect(nodeTooOld(version)).toBeNull();
  for (const version of ['18.20.4', '20.18.3', '8.17.0'])
    expect(nodeTooOld(version)).toContain(`needs Node.js >= 20.19; this is ${version}.`);
});

it('requires the version that package.json requires', () => {
  expect(read('package.json').engines.node).toBe(`>=${NEEDED_NODE.join('.')}`);
});

/**
 * npm warns about every package whose `engines` require a newer Node.js, and refuses it with `engine-strict`.
 * @sqlite.org/sqlite-wasm requires 22 needlessly: all tests run on 20. `npm ci` uses the lockfile, so the
 * lockfile can state the real requirement.
 */
it('locks no package that npm would not install on the oldest Node.js', () => {
  const tooNew = Object.entries<{ engines?: { node?: string } }>(read('package-lock.json').packages)
    .map(([name, { engines }]) => ({ name, wanted: engines?.node ?? '*' }))
    .filter(({ wanted }) => wanted.split('||').every(isPastNeeded));
  expect(tooNew).toEqual([]);
});

function isPastNeeded(range: string): boolean {
  const [, major = '0', minor = '0'] = /(\d+)(?:\.(\d+))?/.exec(range) ?? [];
  const [neededMajor, neededMinor] = NEEDED_NODE;
  return Number(major) > neededMajor || (Number(major) === neededMajor && Number(minor) > neededMinor);
}

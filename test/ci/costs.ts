/** Reads and writes test/costs.tsv, which has the CPU seconds of each test file and of the other steps of CI. */
import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';

export const ROOT = join(import.meta.dirname, '../..');
export const COSTS_FILE = join(ROOT, 'test/costs.tsv');
/** Marks an error outside any test in a report's list of failures. */
export const UNHANDLED = 'unhandled error';
const HEADER =
  '# Written by test/ci/main.ts: file or step, CPU seconds in `npm test`, CPU seconds in full, fingerprint.';

export interface Cost {
  readonly quickS?: number | undefined;
  readonly fullS?: number | undefined;
  /** A hash of the file as it was measured. It shows a change without any Git history. */
  readonly fingerprint: string;
}

export type Costs = ReadonlyMap<string, Cost>;

export function readTable(file: string): string[][] {
  const lines = readFileSync(file, 'utf8').split(/\r?\n/);
  return lines.filter((line) => line !== '' && !line.startsWith('#')).map((line) => line.split('\t'));
}

export function readCosts(): Costs {
  const secondsOf = (text?: string): number | undefined => (text === '-' ? undefined : Number(text));
  return new Map(
    readTable(COSTS_FILE).map(([name = '', quick, full, fingerprint = '']) => [
      name,
      { quickS: secondsOf(quick), fullS: secondsOf(full), fingerprint },
    ]),
  );
}

export function formatCosts(costs: Costs): string {
  const lines = [...costs].map(([name, { quickS, fullS, fingerprint }]) =>
    [name, quickS?.toFixed(1) ?? '-', fullS?.toFixed(1) ?? '-', fingerprint].join('\t'),
  );
  return [HEADER, ...lines.sort(), ''].join('\n');
}

export function fingerprintOf(source: string): string {
  return createHash('sha256').update(source.replaceAll('\r\n', '\n')).digest('hex').slice(0, 8);
}

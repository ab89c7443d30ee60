/** What the status says about machines. */
import { expect, it } from 'vitest';
import { withMachines } from '../../../../compute-node/features/machines/findings.ts';
import type { MachinesReport } from '../../../../src/messages/machines.ts';

const WELL = { version: '', startId: '', problem: null, keyStamp: '' };

function report(silent: readonly string[] = [], changes: Partial<MachinesReport> = {}): MachinesReport {
  const machines = ['az1', 'az2', 'az3'].map((name) => ({
    name,
    zone: name,
    url: 'https://host',
    state: silent.includes(name) ? null : WELL,
  }));
  return { cluster: 'shop', pin: null, isRotating: false, kitStores: ['/store'], machines, ...changes };
}

it('asks for a recovery kit when a backup is added or moved', () => {
  const kinds = (store?: string) => withMachines([], report(), store).map(({ kind }) => kind);
  expect([kinds(), kinds('/store'), kinds('/other')]).toEqual([[], [], ['recovery-kit']]);
});

it('advises a replacement only if it would be admitted', () => {
  const remedy = (...silent: string[]) => withMachines([], report(silent), undefined)[0]?.remedy;
  expect(remedy('az2')).toContain('--replace az2');
  expect(remedy('az2', 'az3')).not.toContain('--replace');
});

it('gives the remedies of machines, and names an unfinished rotation', () => {
  const version = { kind: 'version', problem: '', remedy: 'Restart the nodes.' } as const;
  const remedies = withMachines([version], report([], { isRotating: true }), undefined).map(
    ({ remedy }) => remedy,
  );
  expect(remedies).toEqual([
    expect.stringContaining('restart --rolling'),
    expect.stringContaining('tidemark rotate'),
  ]);
});

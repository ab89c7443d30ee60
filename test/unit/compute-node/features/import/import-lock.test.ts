/** Tests the worker's part of an import: how it gets the writer lock, and what remains if it is refused. */
import { describe, expect, it } from 'vitest';
import { toPageNumber } from '../../../../../src/log/lsn.ts';
import { CoreHarness } from '../../../../support/engine/core-harness.ts';

function importOutcomes(h: CoreHarness): (string | null)[] {
  return h.messages.flatMap((m) => (m.kind === 'import-ready' ? [m.error?.code ?? null] : []));
}

describe('an import in the worker', () => {
  it('runs one at a time, and releases the writer lock', async () => {
    const h = await CoreHarness.create();
    h.core.accept({ kind: 'import-begin' });
    h.core.accept({ kind: 'import-begin' });
    h.turn();
    expect(importOutcomes(h)).toEqual(['OVERLOADED', null]);
    h.core.accept({ kind: 'import-end', headLsn: h.volume.headLsn });
    const c = h.connect();
    h.ok(c, 'CREATE TABLE t (a)');
    // An import that is refused because of existing tables does not block the next one.
    for (const _ of [1, 2]) {
      h.core.accept({ kind: 'import-begin' });
      h.turn();
    }
    expect(importOutcomes(h).slice(2)).toEqual(['NOT_EMPTY', 'NOT_EMPTY']);
    h.ok(c, 'INSERT INTO t VALUES (1)');
  });

  it('leaves no handle behind that may attach databases, should its VACUUM fail', async () => {
    const earlier = await CoreHarness.create();
    const { volume } = earlier;
    earlier.ok(earlier.connect(), 'CREATE TABLE t (a)', 'DROP TABLE t');
    // SQLite can read this format but cannot write it.
    const body = new Uint8Array(volume.pageAt(toPageNumber(1), volume.vdl).data);
    body[18] = 3;
    volume.submit({ changes: [{ page: toPageNumber(1), kind: 'image', body }] });
    const h = await CoreHarness.create({ volume });
    h.core.accept({ kind: 'import-begin' });
    h.turn();
    expect(importOutcomes(h)).toEqual(['UNAVAILABLE']);
    expect(h.core.handles).toBe(1);
    expect(h.errorOf(h.connect(), "ATTACH '' AS other")).toMatchObject({ code: 'SQLITE_AUTH' });
    expect(h.core.handles).toBe(1);
  });
});

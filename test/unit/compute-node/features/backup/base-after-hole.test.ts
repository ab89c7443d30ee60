import { expect, it } from 'vitest';
import { Backlog } from '../../../../../compute-node/features/backup/upload/backlog.ts';
import { copyBaseIfDue } from '../../../../../compute-node/features/backup/upload/maintenance.ts';
import { toLsn } from '../../../../../src/log/lsn.ts';

const state = (lsn: number) => ({ lsn: toLsn(lsn), micros: lsn });

it.each([
  [['small', 'small'], true],
  [['large', 'small'], false],
  [['small', 'large'], false],
  [['small', 'large', 'small'], false],
])('considers a new base while the commits %j wait: %s', async (commits, isConsidered) => {
  const backlog = new Backlog(state(0), { pieceBytes: 1_000, backlogBytes: 10_000 });
  for (const [i, kind] of commits.entries())
    backlog.onSubmitted({ ...state(i + 1), ...(kind === 'small' && { changes: [] }) });
  backlog.onVdl(toLsn(commits.length));
  const considered = new Error('the catalogue was read');
  const inventory = {
    newest: state(0),
    label: { snapshots: [] },
    get catalogue(): never {
      throw considered;
    },
  };
  const context = { clock: { now: () => ({ wallMicros: 0 }) }, limits: { keepMs: 0 } };
  const copying = copyBaseIfDue({ context, backlog, inventory, wantsOpenings: () => true } as never);
  expect(await copying.catch((error) => error)).toBe(isConsidered ? considered : undefined);
});

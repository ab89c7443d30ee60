import { beforeEach, expect, it } from 'vitest';
import { NO_USE, NOTHING_DONE } from '../../../../compute-node/engine/api.ts';
import { BatchUse, type StatementUse } from '../../../../compute-node/engine/statement-use.ts';
import { stepOf } from '../../../support/engine/core-harness.ts';

let nowMs = 0;
beforeEach(() => {
  nowMs = 0;
});

class ClockedUse extends BatchUse {
  override nowMs(): number {
    return nowMs;
  }
}

it('counts time only once if the thread waits for storage while the client reads earlier rows', () => {
  const measured: StatementUse[] = [];
  const use = new ClockedUse({ isMeasuring: true, took: (one) => void measured.push(one) });
  nowMs += 100;
  use.awaitedQuorum(90);
  use.awaitedClient(20);
  use.note({ ...NOTHING_DONE, step: 0, use: { ...NO_USE, storageMs: 70 } });
  use.report({ kind: 'steps', steps: [stepOf('SELECT * FROM t')] });
  expect(measured).toMatchObject([{ elapsedMs: 100, storageMs: 70, quorumMs: 10, clientMs: 20 }]);
});

it("attributes a batch's wait for models to the statement that calls one", () => {
  const measured: StatementUse[] = [];
  const use = new ClockedUse({ isMeasuring: true, took: (one) => void measured.push(one) });
  const steps = ['BEGIN', "SELECT model_embed('m', 'a')", 'COMMIT'].map((sql) => stepOf(sql));
  nowMs += 6_000;
  use.awaitedExternal({ mayCall: (sql) => sql.includes('model_embed') }, 0);
  for (const step of steps.keys()) use.note({ ...NOTHING_DONE, step, durationMs: 2 });
  nowMs += 6;
  use.report({ kind: 'steps', steps });
  expect(measured.map(({ elapsedMs, modelMs }) => [elapsedMs, modelMs])).toEqual([
    [2, 0],
    [6_002, 6_000],
    [2, 0],
  ]);
});

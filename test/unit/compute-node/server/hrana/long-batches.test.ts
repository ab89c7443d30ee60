/** A batch of very many steps, whose work on the main thread is spread over its run. */
import { expect, it } from 'vitest';
import { type BatchEvent, NOTHING_DONE } from '../../../../../compute-node/engine/api.ts';
import { BatchUse, type StatementUse } from '../../../../../compute-node/engine/statement-use.ts';
import type { BufferAccount } from '../../../../../compute-node/server/hrana/buffer-budget.ts';
import { ResultCollector } from '../../../../../compute-node/server/hrana/collect-result.ts';
import { JSON_ENCODING } from '../../../../../compute-node/server/hrana/json-encoding.ts';
import type { Text } from '../../../../../compute-node/server/hrana/long-text.ts';
import { stepOf } from '../../../../support/engine/core-harness.ts';

const STEPS = 5_000;
const ERROR = { code: 'SQLITE_ERROR', message: 'no', extendedCode: null, offset: null };

function eventsOf(step: number): BatchEvent[] {
  if (step % 7 === 0) return [{ kind: 'step-skipped', step }];
  if (step % 11 === 0) return [{ kind: 'step-error', step, error: ERROR }];
  return [
    { kind: 'step-begin', step, columns: [] },
    { kind: 'rows', rows: [[`é${step}`]] },
    { ...NOTHING_DONE, step },
  ];
}

const EVENTS = Array.from({ length: STEPS }, (_, step) => eventsOf(step)).flat();

function stringOf(text: Text): string {
  return typeof text === 'string' ? text : text.pieces.map((piece) => Buffer.from(piece).toString()).join('');
}

it('compacts its results as they arrive, also after a restart, and gives the same response', () => {
  const collect = (compact: NonNullable<typeof JSON_ENCODING.compact>): string => {
    const account = { grow: () => true } as unknown as BufferAccount;
    const options = { account, maxBytes: 2 ** 30, stop: () => {} };
    const collector = new ResultCollector({ ...JSON_ENCODING, compact }, options);
    for (const event of EVENTS.slice(0, STEPS)) collector.onEvent(event);
    collector.onRestart();
    for (const event of EVENTS) collector.onEvent(event);
    return stringOf(collector.batchResult(STEPS + 1, true));
  };
  let compactedSteps = 0;
  const compacted = collect((results, from, to) => {
    compactedSteps = to;
    JSON_ENCODING.compact?.(results, from, to);
  });
  expect(compactedSteps).toBeGreaterThan(0.75 * STEPS);
  expect(JSON.parse(compacted)).toEqual(JSON.parse(collect(() => {})));
});

it('reports each statement to insights once, and most of them before it ends', () => {
  const uses: StatementUse[] = [];
  const steps = Array.from({ length: STEPS }, (_, step) => stepOf(`SELECT ${step}`));
  const source = { kind: 'steps', steps } as const;
  const use = new BatchUse({ isMeasuring: true, took: (taken) => uses.push(taken) }, source);
  use.committed(100);
  for (const event of EVENTS) use.note(event);
  expect(uses.length).toBeGreaterThan(0.75 * STEPS);
  use.report(source);
  const ran = steps.filter((_, step) => step % 7 !== 0);
  expect(uses.map(({ sql }) => sql)).toEqual(ran.map(({ statement }) => statement.sql));
  expect(uses.filter(({ redoBytes }) => redoBytes > 0)).toEqual([uses.at(-1)]);
});

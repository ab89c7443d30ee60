/**
 * Stands in for the parts of a deployment that need SQLite. The changes of a step are the list elements that
 * the live volume has gained and lost, which the oracle supplies. Like the real applier, this one commits them
 * to the standby together with its cursor.
 */
import { pause } from '../../../compute-node/cluster/io/pause.ts';
import type { DeploySql, FollowSession } from '../../../compute-node/features/deploy/context.ts';
import type { ApplyPlan } from '../../../compute-node/features/deploy/plan/plan.ts';
import type { CheckedRules } from '../../../compute-node/features/deploy/rules/rules.ts';
import type { SessionOptions } from '../../../compute-node/features/deploy/session.ts';
import { TidemarkError } from '../../../src/base/errors.ts';
import type { Lsn } from '../../../src/log/lsn.ts';
import type { SimComputeNode } from '../cluster/compute-node.ts';
import type { EngineResult, ModelEngine } from '../cluster/engine.ts';
import type { PlannedOperation } from '../cluster/objects.ts';
import { hashText } from '../world/random.ts';
import { appendOf, listOf, transactionOf } from './clients.ts';
import { elementsAt, type Sides, without } from './sides.ts';

type Contents = Pick<Sides, 'cluster'> & Partial<Pick<Sides, 'closed'>>;

/** The registers (objects.ts) that hold the cursor. */
const STREAM = 'R4';
const CURSOR = 'R5';
const DECODE_MS = 10;

/** The model has no tables, so a verification and the checks of keys and indexes find nothing to examine. */
const PLAN = {
  tables: [],
  indexes: [],
  foreignKeys: [],
  own: [],
  unproven: [],
} as Partial<ApplyPlan> as ApplyPlan;
const RULES: CheckedRules = {
  obstacle: null,
  rules: { maps: {}, mapsBack: {}, own: [], rebuilt: [], rollbackObstacle: null },
  plan: {
    tables: [],
    recognized: [],
    triggers: [],
    warnings: [],
    rollback: { keepsWrites: true, reason: null },
  },
  forward: PLAN,
};

export function modelDeploySql(compute: SimComputeNode, sides: Contents): DeploySql {
  return {
    checkMigration: async () => RULES,
    startRecording: async () => {},
    stopRecording: () => {},
    recheckRules: async () => RULES,
    openSession: async (options) => openSession(options, sides),
    openChanges: async (name, { volume, lsn }) => {
      const now = await (await compute.timelines()).resolve(name, null);
      if (now.point.volume !== volume)
        throw new TidemarkError('VOLUME_DROPPED', 'the cursor belongs to another volume');
      let position = lsn;
      return {
        read: async (end, { onChunk }) => {
          await pause(compute.process, DECODE_MS);
          const [before, after] = [
            elementsAt(sides.cluster, volume, position),
            elementsAt(sides.cluster, volume, end.lsn),
          ];
          const changes: PlannedOperation[] = [
            ...without(before, after).map(
              (element) => ({ kind: 'remove', key: listOf(element), element }) as const,
            ),
            ...without(after, before).map(appendOf),
          ];
          await onChunk(new TextEncoder().encode(JSON.stringify(changes)));
          position = end.lsn;
          return { lsn: position, micros: 0 };
        },
        close: async () => {},
      };
    },
  };
}

function openSession({ standby, stream }: SessionOptions, sides: Contents): FollowSession {
  const engine = standby as unknown as ModelEngine;
  const streamId = (hashText(stream) | 1) >>> 0;
  const memory = { seenLsn: engine.volume.vdl };
  const run = async (operations: readonly PlannedOperation[]): Promise<EngineResult> => {
    const result = await engine.run(transactionOf(operations), memory);
    if (result.problem !== null) throw result.problem;
    return result;
  };
  return {
    plan: PLAN,
    standby,
    rollbackObstacle: null,
    applier: {
      get hasEnded() {
        return engine.isEnded;
      },
      readWrites: async () => new Map(),
      readCursor: async () => {
        const { operations } = await run([STREAM, CURSOR].map((key) => ({ kind: 'read-register', key })));
        const [id, lsn] = operations.map((read) => (read.kind === 'read-register' ? read.value : null));
        return id === streamId ? { lsn: (lsn ?? 0) as Lsn, micros: 0 } : null;
      },
    },
    step: async (_reach, read) => {
      const changes: PlannedOperation[] = [];
      const onChunk = async (chunk: Uint8Array): Promise<void> =>
        void changes.push(...(JSON.parse(new TextDecoder().decode(chunk)) as PlannedOperation[]));
      const state = await read({ isLimited: false, isByCommit: false, onChunk });
      await run([
        ...changes,
        { kind: 'write', key: STREAM, value: streamId },
        { kind: 'write', key: CURSOR, value: state.lsn },
      ]);
      sides.closed?.add(engine.volume.volume);
      return { state, hasChanges: changes.length > 0 };
    },
    close: async () => {},
  };
}

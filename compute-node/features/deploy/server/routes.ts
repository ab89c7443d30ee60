/** The admin routes of blue/green deployments. NAME is the volume that clients use. */
import * as v from 'valibot';
import { type OnlineRules, STANDBY_SUFFIXES } from '../../../../src/register/deployment.ts';
import type { Progress } from '../api.ts';
import type { ComputeNode } from '../../../node.ts';
import type { OperationKind } from '../../../operations/running-operations.ts';
import { mayRead, requireVolume } from '../../../server/access/require.ts';
import { offByDefault, text, texts } from '../../../server/admin/body.ts';
import { type OperationListing, withProgress } from '../../../server/admin/progress-lines.ts';
import { route } from '../../../server/admin/route.ts';
import { isHalt } from '../concerns.ts';

const maps = v.nullish(v.record(text, text, 'must be an object with a SELECT statement for each table'), {});
const label = v.optional(v.pipe(text, v.maxLength(200, 'must have at most 200 characters')));
const carried = { name: v.string(), from: v.string() };
const stageTable = {
  name: v.string(),
  definition: v.pipe(text, v.startsWith('CREATE TABLE ', 'must define a table')),
};
const stage = v.object({
  table: v.object(stageTable),
  loads: v.array(v.object(carried)),
  statements: v.array(v.pipe(text, v.regex(/^(?:INSERT|REPLACE|UPDATE|DELETE)\b/i, 'must write rows'))),
  seeds: v.exactOptional(
    v.array(
      v.pipe(
        text,
        v.regex(/^(?:INSERT|CREATE UNIQUE INDEX|CREATE TEMP TRIGGER) /, 'must set up constant rows'),
      ),
    ),
  ),
  seedReads: v.exactOptional(v.array(v.string())),
  into: v.optional(v.object({ ...stageTable, needsKey: v.boolean() })),
});
const recipe = v.object({
  table: v.string(),
  source: v.string(),
  stages: v.array(stage),
  columns: v.array(
    v.object({
      ...carried,
      copyOf: v.nullable(v.string()),
      reads: v.array(v.string()),
      isVolatile: v.boolean(),
    }),
  ),
  hasFilter: v.boolean(),
});
const online: v.GenericSchema<OnlineRules> = v.object({
  recipes: v.array(recipe),
  unproven: v.array(
    v.object({ place: text, reason: text, inputs: v.array(v.string()), isComparable: v.boolean() }),
  ),
  rollbackObstacle: v.nullable(v.object({ message: text, nextStep: text })),
});
const COMMON = { need: { volume: 'admin', suffixes: STANDBY_SUFFIXES }, forward: 'primary' } as const;

export const DEPLOYMENT_ROUTES = {
  'GET /-/deployments': route({
    what: 'lists the deployments of the volumes that the token may read',
    need: { anyToken: true },
    handle: async ({ node, client }) => {
      const [all, { nodes }] = await Promise.all([
        node.features.deploy.list(),
        node.monitor.topology({ hasConcerns: true }),
      ]);
      const halted = new Set(
        nodes.flatMap(({ concerns = [] }) => concerns.filter(isHalt).map(({ name }) => name)),
      );
      const readable = all.filter(({ name }) => mayRead(client, name));
      return { deployments: readable.map((one) => ({ ...one, isHalted: halted.has(one.name) })) };
    },
  }),
  'POST /-/deployments/NAME': route({
    ...COMMON,
    what: 'begins a deployment',
    accesses: { NAME: 'write' },
    status: 201,
    body: v.object({
      label,
      spareNames: offByDefault,
      migration: v.optional(v.pipe(text, v.maxLength(300))),
    }),
    isBodyOptional: true,
    handle: ({ node, name, body }) => node.features.deploy.create(name, body),
  }),
  'GET /-/deployments/NAME': route({
    ...COMMON,
    what: 'returns the state of a deployment',
    handle: ({ node, name }) => node.features.deploy.status(name),
  }),
  'POST /-/deployments/NAME/follow': route({
    ...COMMON,
    what: 'makes green follow blue',
    accesses: { NAME: 'read' },
    body: v.object({
      maps,
      mapsBack: maps,
      own: v.nullish(v.array(text, 'must be a list of tables'), []),
      seeded: texts,
      renames: texts,
      drops: texts,
      online: v.optional(online),
    }),
    handle: ({ node, name, body }) =>
      withProgress(listing(node, 'deploy-follow', name), (watch) =>
        node.features.deploy.follow(name, body, watch),
      ),
  }),
  'POST /-/deployments/NAME/replay': route({
    ...COMMON,
    what: 'clones blue for a verification by replay; requires the role on the clone too',
    accesses: { NAME: 'read' },
    body: v.object({ clone: text }),
    handle: ({ node, client, name, body }) => {
      requireVolume(client, 'admin', body.clone);
      return withProgress(listing(node, 'deploy-verify', name), (watch) =>
        node.features.deploy.beginReplay(name, body.clone, watch),
      );
    },
  }),
  'POST /-/deployments/NAME/verify': route({
    ...COMMON,
    what: 'compares the two sides',
    accesses: { NAME: 'read' },
    isBodyOptional: true,
    body: v.object({
      replay: v.nullish(
        v.object({
          clone: text,
          uncompared: v.nullish(v.array(v.object({ table: v.string(), column: v.string() })), []),
        }),
        null,
      ),
    }),
    handle: ({ node, name, body }) =>
      withProgress(listing(node, 'deploy-verify', name), (watch) =>
        node.features.deploy.verify(name, watch, body.replay),
      ),
  }),
  'POST /-/deployments/NAME/switch': route({
    ...COMMON,
    what: 'gives the name to green',
    accesses: { NAME: 'write' },
    handle: ({ node, name }) =>
      withProgress(listing(node, 'deploy-switch', name), (watch) => node.features.deploy.switch(name, watch)),
  }),
  'POST /-/deployments/NAME/rollback': route({
    ...COMMON,
    what: 'gives the name back to blue',
    accesses: { NAME: 'write' },
    body: v.object({ discardWrites: offByDefault }),
    handle: ({ node, name, body }) =>
      withProgress(listing(node, 'deploy-rollback', name), (watch) =>
        node.features.deploy.rollback(name, body.discardWrites, watch),
      ),
  }),
  'POST /-/deployments/NAME/finish': route({
    ...COMMON,
    what: 'ends a deployment and removes the other side',
    body: v.object({ force: offByDefault, label, isSelfEnding: offByDefault }),
    handle: ({ node, name, body }) => node.features.deploy.finish(name, body),
  }),
};

function listing(node: ComputeNode, kind: OperationKind, target: string): OperationListing<Progress> {
  return {
    operations: node.runningOperations,
    kind,
    target,
    amountOf: (progress) =>
      'tables' in progress ? { done: progress.tablesDone, total: progress.tables } : null,
  };
}

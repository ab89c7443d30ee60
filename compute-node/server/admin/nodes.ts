/**
 * The admin routes for storage nodes and volume membership. Long operations stream one JSON object per line:
 * the segment moves, and finally `{"done": true, …}` or `{"error": …}`. If the client disconnects, a
 * membership change that a primary has already begun still continues.
 */
import * as v from 'valibot';
import { badRequest } from '../../../src/base/errors.ts';
import { toPgIndex } from '../../../src/log/lsn.ts';
import { parseNodeId, parseNodeList } from '../../../src/register/node-list.ts';
import type { OperationProgress } from '../../operations/nodes.ts';
import { count, offByDefault, text } from './body.ts';
import { asOperation } from './operations.ts';
import { jsonLines, route, type Streamed } from './route.ts';

const nodeId = v.string('must be the id of a storage node');
const nodeIds = v.array(nodeId, 'must be a list of storage node ids');

const MOVE_REGISTERS = v.object({ registers: nodeIds });
const REVERT_MEMBERS = v.object({ pg: count, revert: v.literal(true) });
const PROPOSE_MEMBERS = v.object({ pg: count, revert: offByDefault, members: nodeIds });

export const NODE_ROUTES = {
  'GET /-/nodes': route({
    what: 'lists the storage nodes',
    need: { cluster: 'read' },
    handle: async ({ node }) => ({ nodes: await node.operations.list() }),
  }),
  // `node` is NODE=AZ@HOST:PORT.
  'POST /-/nodes': route({
    what: 'adds a storage node',
    need: { cluster: 'admin' },
    body: v.object({ node: text }),
    status: 201,
    handle: async ({ node, body }) => {
      const [added, ...more] = parseNodeList(body.node);
      if (added === undefined || more.length > 0)
        throw badRequest('"node" must name exactly one storage node');
      await node.operations.add(added);
      return added;
    },
  }),
  // `removed` is false if the node had been removed before.
  'DELETE /-/nodes/NAME': route({
    what: 'removes a storage node on which nothing is left',
    need: { cluster: 'admin' },
    handle: async ({ node, name }) => ({
      node: name,
      removed: await node.operations.remove(parseNodeId(name)),
    }),
  }),
  // `removed` is false if the node was not listed.
  'DELETE /-/compute-nodes/NAME': route({
    what: 'forgets a compute node that is gone for good',
    need: { cluster: 'admin' },
    handle: async ({ node, name }) => ({ node: name, removed: await node.forgetComputeNode(name) }),
  }),
  'POST /-/nodes/NAME/drain': route({
    what: 'drains a storage node',
    need: { cluster: 'admin' },
    body: v.object({ cancel: offByDefault }),
    handle: ({ node: { operations, runningOperations }, name, body }) => {
      const id = parseNodeId(name);
      return progressLines((isAbandoned) =>
        body.cancel
          ? once(operations.revert(id))
          : asOperation(runningOperations.begin('drain', id), operations.drain(id, isAbandoned)),
      );
    },
  }),
  'POST /-/nodes/NAME/replace': route({
    what: 'replaces a storage node',
    need: { cluster: 'admin' },
    body: v.object({ by: text, revert: offByDefault }),
    handle: ({ node: { operations, runningOperations }, name, body }) => {
      const [id, replacement] = [parseNodeId(name), parseNodeId(body.by)];
      return progressLines((isAbandoned) =>
        body.revert
          ? once(operations.revert(id))
          : asOperation(
              runningOperations.begin('replace', id),
              operations.replace(id, replacement, isAbandoned),
            ),
      );
    },
  }),
  'GET /-/volumes/NAME/members': route({
    what: 'lists the storage nodes that store the volume',
    need: { cluster: 'read' },
    handle: async ({ node, name }) => (await node.members(name)).read(),
  }),
  'POST /-/volumes/NAME/members': route({
    what: 'changes which storage nodes store the volume',
    need: { cluster: 'admin' },
    body: v.lazy((json) => {
      const { registers, revert } = json as Readonly<Record<string, unknown>>;
      if (registers !== undefined) return MOVE_REGISTERS;
      return revert === true ? REVERT_MEMBERS : PROPOSE_MEMBERS;
    }),
    precondition: ({ node, name }) => node.members(name),
    handle: async ({ node, name, body }) => {
      const access = await node.members(name);
      if ('registers' in body) await access.moveRegisters(body.registers.map((id) => parseNodeId(id)));
      else if ('members' in body)
        await access.propose(
          toPgIndex(body.pg),
          body.members.map((id) => parseNodeId(id)),
        );
      else await access.revert(toPgIndex(body.pg));
      return access.read();
    },
  }),
  'POST /-/scrub': route({
    what: 'verifies all stored data',
    need: { cluster: 'admin' },
    body: v.object({
      volume: v.optional(v.string('must be the name of a volume')),
      node: v.optional(nodeId),
    }),
    handle: ({ node, body: { volume = null, node: id } }) => {
      const only = id === undefined ? null : parseNodeId(id);
      return jsonLines((isAbandoned) =>
        asOperation(
          node.runningOperations.begin('scrub', volume ?? only ?? ''),
          node.scrub(volume, only, isAbandoned),
        ),
      );
    },
  }),
};

/** Streams an operation's progress, and adds `done` to its last line. */
function progressLines(
  begin: (isAbandoned: () => boolean) => AsyncIterable<OperationProgress>,
): Streamed<OperationProgress> {
  return jsonLines(async function* (isAbandoned) {
    for await (const step of begin(isAbandoned)) yield step.kind === 'end' ? { done: true, ...step } : step;
  });
}

async function* once<T>(value: Promise<T>): AsyncGenerator<T> {
  yield await value;
}

/**
 * The admin routes for storage nodes and volume membership. Long operations stream one JSON object per line:
 * the segment moves, and finally `{"done": true, …}` or `{"error": …}`. If the client disconnects, a
 * membership change that a primary has already begun still continues.
 */
import type { ServerResponse } from 'node:http';
import { parseNodeId, parseNodeList } from '../../../src/register/node-list.ts';
import type { NodeId } from '../../../src/log/lsn.ts';
import { toPgIndex } from '../../../src/log/lsn.ts';
import type { ClusterNode } from '../../../src/register/values.ts';
import type { JsonObject } from '../hrana/json-read.ts';
import { bad, isFlagSet, sendLines, textField } from './http.ts';
import { noted } from './operations.ts';
import type { MembersAccess } from '../../operations/segment-mover.ts';
import type { ComputeNode } from '../../node.ts';
import type { OperationProgress } from '../../operations/nodes.ts';
import type { ScrubProgress } from '../../operations/scrub.ts';

export async function addNode(node: ComputeNode, body: JsonObject): Promise<ClusterNode> {
  const [added, ...more] = parseNodeList(textField(body, 'node'));
  if (added === undefined || more.length > 0) throw bad('only one node can be added at a time');
  await node.operations.add(added);
  return added;
}

export async function drainNode(
  node: ComputeNode,
  nodeId: string,
  body: JsonObject,
  response: ServerResponse,
): Promise<void> {
  const id = parseNodeId(nodeId);
  const { operations } = node;
  if (isFlagSet(body, 'cancel')) return tell(response, () => once(operations.revert(id)));
  return tell(response, (isAbandoned) =>
    noted(node.underWay.begin('drain', id), operations.drain(id, isAbandoned)),
  );
}

export async function replaceNode(
  node: ComputeNode,
  nodeId: string,
  body: JsonObject,
  response: ServerResponse,
): Promise<void> {
  const [leaving, taker] = [parseNodeId(nodeId), parseNodeId(textField(body, 'by'))];
  const { operations } = node;
  if (isFlagSet(body, 'revert')) return tell(response, () => once(operations.revert(leaving)));
  return tell(response, (isAbandoned) =>
    noted(node.underWay.begin('replace', leaving), operations.replace(leaving, taker, isAbandoned)),
  );
}

export async function scrub(node: ComputeNode, body: JsonObject, response: ServerResponse): Promise<void> {
  const { volume, node: nodeId } = body;
  if (volume !== undefined && typeof volume !== 'string') throw bad('volume must be a name');
  if (nodeId !== undefined && typeof nodeId !== 'string') throw bad('node must be the id of a storage node');
  const only = nodeId === undefined ? null : parseNodeId(nodeId);
  return tell(response, (isAbandoned) =>
    noted(node.underWay.begin('scrub', volume ?? only ?? ''), node.scrub(volume ?? null, only, isAbandoned)),
  );
}

export async function readMembers(node: ComputeNode, volume: string): ReturnType<MembersAccess['read']> {
  const access = await node.members(volume);
  return access.read();
}

export async function changeMembers(
  node: ComputeNode,
  volume: string,
  body: JsonObject,
): ReturnType<MembersAccess['read']> {
  const access = await node.members(volume);
  const { registers, pg } = body;
  if (registers !== undefined) {
    await access.moveRegisters(nodeIds(registers));
    return access.read();
  }
  if (typeof pg !== 'number' || !Number.isSafeInteger(pg) || pg < 0)
    throw bad('pg must be the number of a PG');
  if (isFlagSet(body, 'revert')) await access.revert(toPgIndex(pg));
  else await access.propose(toPgIndex(pg), nodeIds(body.members));
  return access.read();
}

async function tell(
  response: ServerResponse,
  begin: (isAbandoned: () => boolean) => AsyncIterable<OperationProgress | ScrubProgress>,
): Promise<void> {
  return sendLines(response, toldProgress(begin(() => response.destroyed)));
}

async function* toldProgress(
  progress: AsyncIterable<OperationProgress | ScrubProgress>,
): AsyncGenerator<object> {
  for await (const step of progress) {
    yield 'kind' in step && step.kind === 'end' ? { done: true, ...step } : step;
  }
}

async function* once<T>(value: Promise<T>): AsyncGenerator<T> {
  yield await value;
}

function nodeIds(value: unknown): readonly NodeId[] {
  if (!Array.isArray(value) || !value.every((id) => typeof id === 'string')) {
    throw bad('members must be a list of node ids');
  }
  return value.map((id: string) => parseNodeId(id));
}

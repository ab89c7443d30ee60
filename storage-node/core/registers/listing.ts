/**
 * Lists a node's registers page by page: their keys, their accepted values, or only what changed since an
 * earlier scan. Like a peek, a listing disturbs no proposer, and its reply waits until the state is durable.
 */
import { KIB, MAX_REGISTER_BYTES } from '../../../src/base/limits.ts';
import type {
  AcceptedRegister,
  RegisterListReply,
  RegisterListRequest,
  RegisterScanReply,
  RegisterScanRequest,
  RegisterState,
} from '../../../src/messages/registers.ts';
import { EMPTY_ACCEPTOR } from '../../../src/register/acceptor.ts';
import { refuse } from '../api/refusals.ts';
import type { NodeContext, Request } from '../segment/context.ts';
import { type Registers, whyNoVote } from './acceptor.ts';

const MAX_KEYS_PER_PAGE = 10_000;
/** A page of states ends at this size, unless its only value is larger. */
const STATES_PAGE_BYTES = 512 * KIB;
/** An upper bound on the bytes that an entry's numbers and framing take in a reply. */
const ENTRY_OVERHEAD_BYTES = 32;

export function onRegisterList(
  ctx: NodeContext,
  registers: Registers,
  { to, body }: Request<'registerList'>,
): void {
  const fault = whyNoVote(ctx, registers);
  if (fault !== null) {
    ctx.reply(to, refuse({ method: 'registerList', body }, fault, ctx));
    return;
  }
  if (body.withStates === true) {
    ctx.persist(
      [],
      [{ to, reply: { method: 'registerList', body: listStates(registers, ctx.incarnation, body) } }],
    );
    return;
  }
  const maxKeys = body.maxKeys ? Math.min(body.maxKeys, MAX_KEYS_PER_PAGE) : Number.POSITIVE_INFINITY;
  const keys: string[] = [];
  let hasMore = false;
  for (const key of registers.keysAfter(body.prefix, body.after ?? '')) {
    hasMore = keys.length === maxKeys;
    if (hasMore) break;
    keys.push(key);
  }
  ctx.persist([], [{ to, reply: { method: 'registerList', body: { keys, hasMore, refusal: null } } }]);
}

function listStates(
  registers: Registers,
  incarnation: string,
  { prefix, since }: RegisterListRequest,
): RegisterListReply {
  const states: RegisterState[] = [];
  let bytes = 0;
  const addIfRoom = (key: string): boolean => {
    const state = registers.get(key);
    const { promised } = state;
    const { acceptedBallot, acceptedVersion, value } =
      registers.lostOf(key) === null ? state : EMPTY_ACCEPTOR;
    const ballotBytes = promised.writerId.length + (acceptedBallot?.writerId.length ?? 0);
    bytes += 2 * ENTRY_OVERHEAD_BYTES + key.length + ballotBytes + value.length;
    if (states.length > 0 && bytes > STATES_PAGE_BYTES) return false;
    states.push({ key, promised, acceptedBallot, acceptedVersion, value });
    return true;
  };
  // A storage node of 0.9.0 requires `hasStates`.
  const page = { keys: [], states, hasStates: true, refusal: null };
  // Loading a register counts as a change, so the changes after 0 cover all of them.
  const { changes } = registers;
  for (const { key, number } of changes.after(since?.incarnation === incarnation ? since.change : 0))
    if (key.startsWith(prefix) && registers.states().has(key) && !addIfRoom(key))
      return { ...page, hasMore: true, stamp: { incarnation, change: number - 1 } };
  return { ...page, hasMore: false, stamp: { incarnation, change: changes.newest } };
}

export function onRegisterScan(
  ctx: NodeContext,
  registers: Registers,
  { to, body }: Request<'registerScan'>,
): void {
  const fault = whyNoVote(ctx, registers);
  if (fault !== null) {
    ctx.reply(to, refuse({ method: 'registerScan', body }, fault, ctx));
    return;
  }
  ctx.persist([], [{ to, reply: { method: 'registerScan', body: scan(registers, ctx.incarnation, body) } }]);
}

/** Returns the changes since the request's stamp if all of them are known, and otherwise a full scan's page. */
export function scan(
  registers: Registers,
  incarnation: string,
  request: RegisterScanRequest,
): RegisterScanReply {
  const { prefix, after, since } = request;
  const { changes } = registers;
  const isDelta = since?.incarnation === incarnation && changes.isCompleteAfter(since.change);
  const maxBytes = Math.min(request.maxBytes, MAX_REGISTER_BYTES);
  const entries: AcceptedRegister[] = [];
  const removed: string[] = [];
  let bytes = 0;

  const addIfRoom = (key: string): boolean => {
    const { acceptedBallot: ballot, acceptedVersion: version, value } = registers.get(key);
    const hasValue = ballot !== null && registers.lostOf(key) === null;
    if (!hasValue && !isDelta) return true;
    const size = ENTRY_OVERHEAD_BYTES + key.length + (hasValue ? ballot.writerId.length + value.length : 0);
    if (bytes > 0 && bytes + size > maxBytes) return false;
    bytes += size;
    if (hasValue) entries.push({ key, ballot, version, value });
    else removed.push(key);
    return true;
  };
  const page = (done: boolean, change: number): RegisterScanReply => {
    return { entries, removed, done, isDelta, stamp: { incarnation, change }, refusal: null };
  };

  if (isDelta) {
    for (const { key, number } of changes.after(since.change))
      if (key.startsWith(prefix) && !addIfRoom(key)) return page(false, number - 1);
  } else {
    for (const key of registers.keysAfter(prefix, after))
      if (!addIfRoom(key)) return page(false, changes.newest);
  }
  return page(true, changes.newest);
}

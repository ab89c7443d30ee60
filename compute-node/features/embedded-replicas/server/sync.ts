/**
 * The service `wal_log.ReplicationLog`, from which embedded replicas get their pages. It keeps no state: a
 * replica sends the position that it has reached, plus one, and gets the pages that differ in the newest state.
 *
 * Invariants
 * 1. A replica never gets pages of another volume than its handshake named.
 * 2. Every response announces its length. The client takes a stream that ends early for a whole one, and
 *    would commit half a snapshot with its next update.
 */
import { closing, deferred } from '../../../../src/base/cleanup.ts';
import { TidemarkError } from '../../../../src/base/errors.ts';
import { MIB } from '../../../../src/base/limits.ts';
import type { CurrentState, PageUpdate } from '../api.ts';
import { VolumeHeld } from '../../../cluster/io/primary-survey.ts';
import { drained } from '../../../server/admin/http.ts';
import { MalformedError } from '../../../server/hrana/protocol-error.ts';
import type { MessageReader } from '../../../server/hrana/protobuf/reader.ts';
import { EMPTY, MessageWriter } from '../../../server/hrana/protobuf/writer.ts';
import { proxyTo, type ReplicaCall, requireCurrentState, servedByPrimary } from './call.ts';
import { encodeFrames, FRAME_HEADS, framesLength, logIdOf } from './frames.ts';
import { GRPC_WEB_TYPE, OK_TRAILER, prefix, replyMessage, replyPrecondition } from './grpc-web.ts';

/** The client holds a batch in memory, so a larger update is streamed as a snapshot. */
const MAX_BATCH_PAGES = 256;
/** The memory that one update needs: two reads of pages, and the frames that wait for the socket. */
const UPDATE_BYTES = MIB;

export async function handleHello(call: ReplicaCall): Promise<void> {
  if (await servedByPrimary(call)) return;
  const { volume, position } = await call.source.currentState(call.name, { isHandshake: true });
  const id = logIdOf(volume);
  replyMessage(call.response, new MessageWriter().string(3, id).string(4, id).uint64(5, position).take());
}

export async function handleFrames(call: ReplicaCall, form: keyof typeof FRAME_HEADS): Promise<void> {
  const { context, name, request, response } = call;
  const position = readPosition(call.message);
  requireCurrentState(call);
  const state = await stateUnlessProxied(call);
  if (state === null) return;
  const token = request.headers['x-session-token'];
  if (token !== undefined && token !== logIdOf(state.volume)) return replyPrecondition(response, 'NO_HELLO');
  // A snapshot always has a frame, which commits it.
  if (position === state.position && form === 'batch') return replyMessage(response, EMPTY);
  const account = context.budget.account(call.name, response);
  using _ = deferred(() => account.release());
  if (!account.grow(UPDATE_BYTES)) throw tooManyUpdates();
  using update = closing(await state.updateFrom(position));
  if (form === 'batch' && update.pageCount > MAX_BATCH_PAGES)
    return replyPrecondition(response, 'NEED_SNAPSHOT');
  const { name: client, from } = call.caller;
  context.observer?.onAct({
    client,
    from,
    volumes: [name],
    act: `POST /${name}/${call.path}`,
    outcome: 'ok',
  });
  await sendFrames(call, state, update, form);
}

/** A primary that was too slow to be found may turn up when a clone's indexes must be scrubbed, which only it can do. */
async function stateUnlessProxied(call: ReplicaCall): Promise<CurrentState | null> {
  if (await servedByPrimary(call)) return null;
  try {
    return await call.source.currentState(call.name);
  } catch (error) {
    if (!(error instanceof VolumeHeld) || call.caller.isProxied) throw error;
    const { computeId: incarnation, url } = error.primary;
    if ((await proxyTo({ incarnation, url }, call)) !== null) throw error;
    return null;
  }
}

/** Returns the position that the replica has reached, or null if it is new. */
function readPosition(message: MessageReader): number | null {
  let next = 0n;
  for (let field = message.next(); field !== null; field = message.next()) {
    if (field === 1) next = message.uint64();
    else message.skip();
  }
  if (next > Number.MAX_SAFE_INTEGER) throw new MalformedError(`the frame number ${next} is too large`);
  return next === 0n ? null : Number(next) - 1;
}

async function sendFrames(
  { context, response }: ReplicaCall,
  state: CurrentState,
  update: PageUpdate,
  form: keyof typeof FRAME_HEADS,
): Promise<void> {
  const head = FRAME_HEADS[form];
  const length = framesLength(head, update.pageCount);
  const start = form === 'batch' ? prefix(length) : Buffer.alloc(0);
  for await (const chunk of encodeFrames(state, update, head)) {
    if (response.destroyed) return;
    if (!response.headersSent) {
      response.strictContentLength = true;
      response.writeHead(200, {
        'content-type': GRPC_WEB_TYPE,
        'content-length': start.length + length + OK_TRAILER.length,
      });
      response.write(start);
    }
    if (response.write(chunk)) continue;
    const stall = context.sessions.timers.after(context.limits.takeResponseMs, () => response.destroy());
    await drained(response);
    stall.cancel();
  }
  if (!response.destroyed) response.end(OK_TRAILER);
}

function tooManyUpdates(): TidemarkError {
  return new TidemarkError('OVERLOADED', 'this compute node has no memory left for another response', {
    nextStep: 'Sync again later.',
  });
}

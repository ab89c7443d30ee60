/**
 * The primary region's end of a link for forwarded SQL. It reuses the link between compute nodes, which trusts
 * its peer with every volume. So only well-formed messages about connections get through, and they reach only
 * the one volume for which the link was authorized.
 */
import * as v from 'valibot';
import { ROLES } from '../../../../src/access/roles.ts';
import { noteRequestBug } from '../../../../src/adapters/request-bugs.ts';
import type { Condition } from '../../../engine/api.ts';
import type { FromPrimary, PeerChannel, ToPrimary } from '../../../peers/messages.ts';
import { notOpenHere } from '../../../peers/served-connection.ts';
import { ServedFeeds, ServedLink } from '../../../peers/served-link.ts';
import type { OpenedVolume } from '../../../volumes/registry.ts';
import type { GlobalContext } from '../link/context.ts';
import { SQL_SILENT_AFTER_MS } from '../link/limits.ts';
import { globalStateOf } from '../link/mode.ts';
import { admitsLink } from './link-id.ts';

const id = v.pipe(v.number(), v.safeInteger(), v.minValue(0));
const value = v.union([v.null(), v.bigint(), v.string(), v.number(), v.nan(), v.instance(Uint8Array)]);
const condition: v.GenericSchema<Condition> = v.lazy(() =>
  v.variant('kind', [
    v.object({ kind: v.picklist(['ok', 'error']), step: id }),
    v.object({ kind: v.literal('not'), cond: condition }),
    v.object({ kind: v.picklist(['and', 'or']), conds: v.array(condition) }),
    v.object({ kind: v.literal('is-autocommit') }),
  ]),
);
const statement = v.object({
  sql: v.string(),
  args: v.array(value),
  namedArgs: v.array(v.object({ name: v.string(), value })),
  wantRows: v.boolean(),
  hasExactText: v.optional(v.boolean()),
});
const program = v.variant('kind', [
  v.object({
    kind: v.literal('steps'),
    steps: v.array(v.object({ statement, condition: v.nullable(condition) })),
  }),
  v.object({ kind: v.picklist(['script', 'describe']), sql: v.string() }),
]);
const MESSAGES = v.array(
  v.variant('kind', [
    v.object({ kind: v.literal('connect'), connection: id, volume: v.string(), role: v.picklist(ROLES) }),
    v.object({
      kind: v.literal('run'),
      connection: id,
      run: id,
      program,
      consistency: v.literal('strong'),
      minLsn: v.null(),
    }),
    v.object({ kind: v.literal('taken'), connection: id, run: id, events: id }),
    v.object({ kind: v.literal('stop'), connection: id, run: id }),
    v.object({ kind: v.picklist(['interrupt', 'renew', 'disconnect']), connection: id }),
    v.object({ kind: v.literal('alive') }),
  ]),
);

type Channel = PeerChannel<FromPrimary, ToPrimary>;

export function serveSql(
  context: GlobalContext,
  name: string,
  linkId: string,
  channel: Channel,
  onClosed: () => void,
): ServedLink {
  const { volumes, timers, logger } = context;
  // A frozen volume refuses forwarded batches at once. If they waited here, the other region could not drain its
  // connections to complete the switchover.
  const ifWritable = (opened: OpenedVolume): OpenedVolume => {
    if (opened.mode?.kind !== 'writable' || !admitsLink(globalStateOf(opened.mode), linkId))
      throw notOpenHere(name);
    return opened;
  };
  // A region that is detached loses the connections that it has already opened, too.
  const isDetached = (): boolean => {
    const { volume } = volumes.stateOf(name);
    return volume !== null && !admitsLink(globalStateOf(volume.mode), linkId);
  };
  return new ServedLink({
    id: 'region',
    channel: filtered(channel, isDetached),
    volumes: {
      peek: () => volumes.peek(name)?.then(ifWritable) ?? null,
      takeFrom: () => Promise.reject(notOpenHere(name)),
    },
    feeds: new ServedFeeds(),
    blocks: context.blocks,
    nextPrimary: () => null,
    timers,
    onClosed,
    silentAfterMs: SQL_SILENT_AFTER_MS,
    onBug: (error) => noteRequestBug(logger, error, 'a request from another region'),
  });
}

function filtered(channel: Channel, isDetached: () => boolean): Channel {
  let isClosed = false;
  return {
    set onMessages(listener: Channel['onMessages']) {
      channel.onMessages = (messages) => {
        isClosed ||= !v.is(MESSAGES, messages) || isDetached();
        if (isClosed) channel.close();
        else listener(messages);
      };
    },
    set onClosed(listener: Channel['onClosed']) {
      channel.onClosed = listener;
    },
    send: (message) => channel.send(message),
    get waitingBytes() {
      return channel.waitingBytes;
    },
    get receivedBytes() {
      return channel.receivedBytes ?? 0;
    },
    close: () => channel.close(),
  };
}

/** A request that has provably written nothing does not end with OUTCOME_UNKNOWN. */
import { createServer } from 'node:http';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import type { EngineConnection } from '../../compute-node/engine/api.ts';
import { RemoteConnection } from '../../compute-node/peers/remote-connection.ts';
import { ServedConnection } from '../../compute-node/peers/served-connection.ts';
import { STRONG } from '../../compute-node/session/consistency.ts';
import { localLocator, RoutedConnection } from '../../compute-node/volumes/routing/routed-connection.ts';
import { TidemarkError } from '../../src/base/errors.ts';
import { execute } from '../support/clients/hrana-requests.ts';
import { startTestServer } from '../support/clients/hrana-server.ts';
import { postJson } from '../support/clients/raw-clients.ts';
import { TokenMaker } from '../support/clients/token-maker.ts';
import { stepOf, testLimits } from '../support/engine/core-harness.ts';
import { engineWorkerUrl } from '../support/engine/engine-worker.ts';
import { MemoryVolume } from '../support/engine/memory-volume.ts';
import { openEngine } from '../support/engine/open-engine.ts';
import { common } from '../support/features/global/memory-regions.ts';
import { freePort } from '../support/network/free-port.ts';

const ENDLESS = 'WITH RECURSIVE r(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM r) SELECT max(n) FROM r';
const INSERT = 'INSERT INTO t VALUES (1)';
const OPTIONS = { consistency: 'strong', onEvent: () => {} } as const;
const volume = new MemoryVolume();
const engine = await openEngine({ volume, workerUrl: engineWorkerUrl, limits: testLimits });
const server = await startTestServer({ engine });
const connect = () => engine.connect({ readonly: false });
const codeOf = (work: Promise<unknown>) =>
  work.then(
    () => 'done',
    ({ code }) => code,
  );

async function connectThroughPeer(): Promise<EngineConnection> {
  const served: ServedConnection = new ServedConnection({
    id: 1,
    opening: Promise.resolve(await connect()),
    send: (message) => remote.onMessage(structuredClone(message) as never),
    nextPrimary: () => null,
    batches: { count: 0 },
    timers: common.timers,
    onBug: undefined,
  });
  const remote = new RemoteConnection(
    {
      send: (message) => {
        if (message.kind === 'run') void served.run(message);
        if (message.kind === 'disconnect') void served.close();
      },
      onClosed: () => {},
    },
    1,
    'main',
  );
  return remote;
}

beforeAll(async () => void (await (await connect()).runScript('CREATE TABLE t (a)', OPTIONS)));
afterAll(() => server.close().then(() => engine.close()));

describe.each([
  ['at the primary', connect],
  ['through a second compute node', connectThroughPeer],
])('%s', (_, open) => {
  it.each([
    [ENDLESS, 'STREAM_CLOSED'],
    [`${INSERT}; ${ENDLESS}`, 'OUTCOME_UNKNOWN'],
  ])('an evicted stream ends the script %s with %s', async (sql, code) => {
    const stream = server.sessions.open(open);
    await stream.open();
    const { headLsn } = volume;
    const outcome = codeOf(stream.runScript(sql, STRONG));
    await expect.poll(() => volume.headLsn > headLsn).toBe(sql !== ENDLESS);
    stream.evict();
    expect(await outcome).toBe(code);
  });

  it("a read that waits for another client's commit lacks a quorum", async () => {
    const [writer, reader, session] = [await open(), await open(), await open()];
    volume.hold();
    onTestFinished(() => volume.release());
    const write = codeOf(writer.runScript(INSERT, OPTIONS));
    await expect.poll(() => volume.waiting).toBe(1);
    const read = codeOf(
      reader.run(
        ['BEGIN IMMEDIATE', 'SELECT * FROM t', 'COMMIT'].map((sql) => stepOf(sql)),
        OPTIONS,
      ),
    );
    const later = codeOf(session.runScript('SELECT 1', { consistency: 'session', minLsn: volume.headLsn }));
    await expect.poll(() => volume.waiting).toBe(3);
    volume.failWaiting('OUTCOME_UNKNOWN');
    expect(await Promise.all([write, read, later])).toEqual(['OUTCOME_UNKNOWN', 'NO_QUORUM', 'NO_QUORUM']);
    await Promise.all([writer, reader, session].map((connection) => connection.close()));
  });
});

describe.each([
  ['read', 'UNAVAILABLE'],
  ['write', 'OUTCOME_UNKNOWN'],
] as const)('a client with the role %s gets %s', (role, code) => {
  it('if the link to the primary breaks', async () => {
    const remote = new RemoteConnection({ send: () => {}, onClosed: () => {} }, 1, 'main');
    const locator = localLocator(async () => remote);
    const routed = await RoutedConnection.open(locator, common.clock, 'main', { isNearby: false, role });
    const outcome = codeOf(routed.runScript('PRAGMA optimize', OPTIONS));
    remote.onLinkLost(new TidemarkError('UNAVAILABLE', 'the link broke'));
    expect(await outcome).toBe(code);
  });

  it('if a labeled compute node dies, and only a reader gets a new stream if its own does', async () => {
    const [maker, port] = [await TokenMaker.start(), await freePort()];
    const member = (name: string) => ({ incarnation: `${name}~00000001`, secret: 'of the cluster' });
    const owner = await startTestServer({ tokens: maker.tokens, member: member('owner'), port });
    const findLabelled = async () => [{ ...member('owner'), url: owner.url }];
    const entry = await startTestServer({ tokens: maker.tokens, member: member('entry'), findLabelled });
    const headers = { authorization: `Bearer ${await maker.token([{ volumes: 'main', role }])}` };
    const send = async (url: string, baton?: string) =>
      (await postJson(`${url}/v2/pipeline`, { baton, requests: [execute('SELECT 1')] }, headers)).body;
    const { baton } = await send(owner.url);
    await owner.close();
    const dying = createServer(({ socket }) => socket.destroy());
    await new Promise<void>((resolve) => dying.listen(port, '127.0.0.1', resolve));
    onTestFinished(async () => {
      dying.close();
      await entry.close();
      await maker.close();
    });
    expect(await send(`${entry.url}/main~far`)).toMatchObject({ code });
    expect(await send(entry.url, baton)).toMatchObject(
      role === 'read' ? { results: [{ type: 'ok' }] } : { code },
    );
  });
});

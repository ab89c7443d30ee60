/** Runs the manual's configuration of HAProxy, as it is, in front of three servers with TLS. */
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { getCACertificates, setDefaultCACertificates } from 'node:tls';
import { createClient } from '@libsql/client/web';
import { expect, it, onTestFinished } from 'vitest';
import { silentLogger } from '../../../../src/adapters/logger.ts';
import { Tls } from '../../../../src/adapters/tls/tls.ts';
import { startEngineServer } from '../../../support/clients/engine-server.ts';
import { newCa, signedBy, writeTlsFiles } from '../../../support/network/certificates.ts';
import { freePort } from '../../../support/network/free-port.ts';
import { startReportingServer, temporaryDirectory } from '../../../support/features/proxy/proxied-nodes.ts';
import { eventually, until } from '../../../support/until.ts';

const CONFIGURATION = join(import.meta.dirname, '../../../../docs/haproxy/haproxy.cfg');
/** Debian installs it outside the PATH of ordinary users. */
const COMMAND = existsSync('/usr/sbin/haproxy') ? '/usr/sbin/haproxy' : 'haproxy';
/** CI installs HAProxy, so its absence is a failure there. */
const hasHaproxy = process.env.CI === 'true' || spawnSync(COMMAND, ['-v']).status === 0;
if (!hasHaproxy) console.warn('HAProxy is not installed: its configuration in the manual is not tested');

it.runIf(hasHaproxy)('serves transactions, and leaves a node that is gone or not ready', async () => {
  const [directory, ca, port] = [await temporaryDirectory(), newCa(), await freePort()];
  const own = signedBy(ca);
  const tls = await Tls.open(writeTlsFiles(directory, own, [ca]), silentLogger);
  const { engine, close } = await startEngineServer();
  const usualAuthorities = getCACertificates();
  setDefaultCACertificates([ca.cert]);
  onTestFinished(() => {
    setDefaultCACertificates(usualAuthorities);
    tls.close();
    return close();
  });
  const unready = new Set<string>();
  const names = ['az1', 'az2', 'az3'];
  const nodes = await Promise.all(
    names.map((name) =>
      startReportingServer(name, { engine, tls, ready: () => ({ ready: !unready.has(name), reason: null }) }),
    ),
  );
  await writeFile(join(directory, 'front.pem'), `${own.cert}${own.key}`);
  const env = {
    ...Object.fromEntries(nodes.map(({ url }, i) => [`TIDEMARK_AZ${i + 1}`, new URL(url).host])),
    TIDEMARK_BIND: `127.0.0.1:${port}`,
    TIDEMARK_PEM: join(directory, 'front.pem'),
    TIDEMARK_CA: join(directory, 'ca.crt'),
  };
  const haproxy = spawn(COMMAND, ['-db', '-f', CONFIGURATION], { env: { ...process.env, ...env } });
  await once(haproxy, 'spawn');
  onTestFinished(() => void haproxy.kill('SIGKILL'));
  let log = '';
  for (const output of [haproxy.stdout, haproxy.stderr])
    output.on('data', (chunk) => {
      log += chunk;
    });

  const connect = (scheme: string) => createClient({ url: `${scheme}://127.0.0.1:${port}/main/` });
  const writeAtEveryNode = async (): Promise<void> => {
    for (const db of names.flatMap(() => [connect('https'), connect('wss')])) {
      const transaction = await db.transaction('write');
      await transaction.execute('INSERT INTO t VALUES (1)');
      await transaction.commit();
      db.close();
    }
  };
  await eventually(() => connect('https').execute('CREATE TABLE t(x)'));
  await writeAtEveryNode();

  const sockets = names.map(() => connect('wss'));
  await Promise.all(sockets.map((db) => db.execute('SELECT 1')));
  await nodes[0]?.server.close();
  unready.add('az2');
  await until(() => log.includes('tidemark/az1 is DOWN') && log.includes('tidemark/az2 is DOWN'));
  await until(() => nodes[1]?.server.webSockets === 0);
  await writeAtEveryNode();
  for (const db of sockets) db.close();
  expect((await connect('https').execute('SELECT count(*) FROM t')).rows[0]?.[0]).toBe(12);
});

/** One run with two regions, each behind nginx. The applications use both at once, whichever is the primary. */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type Nginx, startNginx } from '../../support/network/nginx.ts';
import { SeededRandom } from '../../support/seeded-random.ts';
import {
  COMPUTE_NODES,
  type RegionName,
  type RealRegions,
  startRealRegions,
} from '../../support/processes/real-regions.ts';
import { Admin } from '../admin.ts';
import { ApplicationProcesses } from '../application-processes.ts';
import { messageOf } from '../errors.ts';
import { nowMs, openRecorder, type Recorder, readHistory } from '../history.ts';
import { Mirror } from '../mirror.ts';
import { NETWORK_CLIENTS, type RunOptions, type RunResult, violationsOf } from '../run.ts';
import { VOLUMES } from '../schema.ts';
import { RegionOperator } from './operator.ts';

const ROUND_TRIP_MS = 40;
const IDLE_CLOSE_MS = 2_000;

export async function runRegions(options: RunOptions): Promise<RunResult> {
  const directory = await mkdtemp(join(tmpdir(), 'tidemark-blackbox-'));
  const record = openRecorder(directory, 'operator');
  const environment = {
    TIDEMARK_IDLE_CLOSE_MS: String(IDLE_CLOSE_MS),
    TIDEMARK_TRANSACTION_MEMORY_BYTES: '32KiB',
    // Most pages come from the cache file or from storage, and statements run again after their misses.
    TIDEMARK_PAGE_CACHE_BYTES: '64KiB',
  };
  const regions = await startRealRegions(['us', 'eu'], {
    pgPages: 64,
    deadlineFactor: 1,
    roundTripMs: ROUND_TRIP_MS,
    environment,
  });
  const started: Nginx[] = [];
  const proxy = async (region: RegionName): Promise<Nginx> => {
    const upstreams = COMPUTE_NODES.map((name) => regions[region].addressOf(name));
    const nginx = await startNginx(join(directory, `nginx-${region}`), upstreams);
    started.push(nginx);
    regions.into[region].ports = [Number(new URL(nginx.http11Url).port)];
    return nginx;
  };
  try {
    await exercise(regions, { us: await proxy('us'), eu: await proxy('eu') }, directory, options, record);
  } catch (error) {
    record({ kind: 'violation', text: `the operator gave up: ${messageOf(error)}` });
  } finally {
    await Promise.all([...started.map((nginx) => nginx.stop()), regions.stop()]);
  }
  for (const line of await regions.loggedErrors()) record({ kind: 'violation', text: `logged: ${line}` });
  const history = readHistory(directory);
  const violations = await violationsOf(
    history,
    [...regions.us.crashes, ...regions.eu.crashes],
    NETWORK_CLIENTS,
  );
  if (violations.length > 0)
    return { history, violations, kept: [directory, regions.us.directory, regions.eu.directory] };
  await Promise.all([regions.destroy(), rm(directory, { recursive: true })]);
  return { history, violations, kept: [] };
}

async function exercise(
  regions: RealRegions,
  { us, eu }: Readonly<Record<RegionName, Nginx>>,
  directory: string,
  { seed, seconds, progress }: RunOptions,
  record: Recorder,
): Promise<void> {
  const urls = { us: [us.http10Url, us.http11Url], eu: [eu.http10Url, eu.http11Url] };
  const admins = {
    us: new Admin(urls.us, new SeededRandom(~seed), record),
    eu: new Admin(urls.eu, new SeededRandom(~seed), record),
  };
  const config = {
    seed,
    directory,
    http10Url: us.http10Url,
    http11Url: eu.http11Url,
    storageNodes: '',
    backupUrl: '',
  };
  const applications = new ApplicationProcesses(config, record);
  const operator = new RegionOperator({ regions, admins, urls, directory }, new SeededRandom(seed), record);
  for (const volume of VOLUMES) await operator.createVolume(volume);
  const mirrors = VOLUMES.map((volume, i) => {
    const region = (i + seed) % 2 === 0 ? 'us' : 'eu';
    return [
      new Mirror({ volume, proxies: urls[region], directory, net: false, record }),
      admins[region],
    ] as const;
  });
  try {
    await applications.start('web');
    await applications.start('native', { http10Url: eu.http10Url, http11Url: us.http11Url });
    await operator.work(nowMs() + seconds * 1_000, progress);
    await applications.stop();
    progress('comparing the regions with each other, and the mirrors with their volumes');
    for (const volume of VOLUMES) await operator.verify(volume);
    for (const [mirror, admin] of mirrors) await mirror.compare(admin);
  } finally {
    for (const [mirror] of mirrors) mirror.stop();
    await applications.stop();
  }
}

/**
 * `npm run chaos -- machines --rounds N`: three machines of `init` and `join`, behind `tidemark proxy`, under an application
 * without retry code. Each round has every event, on the primary's machine in even rounds and on another in odd ones.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { ClusterReport } from '../../../compute-node/server/admin/api.ts';
import { underLoad } from '../../support/clients/steady-application.ts';
import { Command, INVITATION } from '../../support/features/machines/command.ts';
import { Hosts } from '../../support/features/machines/hosts.ts';
import { freePort } from '../../support/network/free-port.ts';
import { MAIN } from '../../support/processes/real-cluster.ts';
import { Networks } from '../places/networks.ts';
import type { CommandContext, Report } from '../report.ts';

/** Longer than any allowed pause. */
const OUTAGE_MS = 15_000;
const CALM_MS = 3_000;
const WELL_WITHIN_MS = 180_000;
const ZONES = ['az1', 'az2', 'az3'];

interface Event {
  readonly name: string;
  readonly maxPauseMs: number;
  readonly isPlanned?: true;
  readonly run: (victim: string) => Promise<unknown>;
}

/** `from` is the folder of an installed package, in place of this build. */
export async function runMachines(context: CommandContext, rounds: number, from?: string): Promise<Report> {
  const missing = await Networks.missing();
  if (missing !== null)
    return { command: 'machines', summary: 'nothing ran', skipped: [missing], violations: [], figures: {} };
  const main = from === undefined ? undefined : join(from, 'dist/cli/main.js');
  const names = Array.from({ length: ZONES.length + rounds }, (_, i) => `host${i}`);
  await using cleanUp = new AsyncDisposableStack();
  const hosts = cleanUp.adopt(await Hosts.open(names, {}, main), (opened) => opened.close());
  const cluster = new MachineCluster(hosts, names);
  const proxyArgs = await cluster.create();
  const port = await freePort();
  const args = [main ?? MAIN, ...proxyArgs, '--port', String(port), '--data', hosts.folder];
  const proxy = cleanUp.adopt(new Command(process.execPath, args, {}), (started) => void started.stop());
  await proxy.prints(/127\.0\.0\.1/);
  const token = await cluster.run('az1', 'token create --volume main --role schema --expires never');

  const violations: string[] = [];
  const events: Record<string, { pausesMs: number[]; errors: number }> = {};
  let writes = 0;
  const measure = async ({ name, maxPauseMs, isPlanned, run }: Event, victim: string): Promise<void> => {
    const seen = await underLoad(`http://127.0.0.1:${port}`, async () => void (await run(victim)), token);
    const { errors } = seen;
    const pauseMs = Math.round(seen.longestMs);
    writes += seen.writes;
    context.console.progress(`${name} (${victim}): longest pause ${pauseMs} ms, ${errors.length} errors`);
    if (context.console.isVerbose) for (const error of errors) context.console.progress(`  ${error}`);
    violations.push(...(isPlanned ? errors : notInFlight(errors)).map((error) => `${name}: ${error}`));
    if (pauseMs > maxPauseMs) violations.push(`${name}: a pause of ${pauseMs} ms`);
    events[name] ??= { pausesMs: [], errors: 0 };
    events[name].pausesMs.push(pauseMs);
    events[name].errors += errors.length;
  };
  for (let round = 0; round < rounds; round += 1) {
    for (const [fault, cure] of eventsOf(cluster)) {
      context.signal.throwIfAborted();
      const primary = await cluster.untilWell();
      const victim = round % 2 === 0 ? primary : (ZONES.find((zone) => zone !== primary) as string);
      await measure(fault, victim);
      if (cure !== undefined) await measure(cure, victim);
    }
  }
  await cluster.untilWell();
  // Each event has checked its own writes. No later one may have lost them.
  const kept = await cluster.run('az1', `sql --csv -e 'SELECT count(DISTINCT id) FROM ledger'`);
  if (Number(/\d+$/.exec(kept)?.[0]) < writes)
    violations.push(`of ${writes} writes, these are left: ${kept}`);
  const proxyMiB =
    Number(/VmHWM:\s*(\d+)/.exec(readFileSync(`/proc/${proxy.process.pid}/status`, 'utf8'))?.[1]) / 1_024;
  const pauses = Object.entries(events).map(([name, { pausesMs }]) => `${name} ${Math.max(...pausesMs)} ms`);
  const summary = `${writes} writes; longest pauses: ${pauses.join(', ')}; the proxy had at most ${Math.round(proxyMiB)} MiB`;
  return { command: 'machines', summary, skipped: [], violations, figures: { events, proxyMiB } };
}

/** Each worker has one write or transaction in flight, so its second error is needless, as is any of a read. */
function notInFlight(errors: readonly string[]): readonly string[] {
  const workerOf = (error: string): string => error.replace(/ \S+: (\w+),.*/s, ' $1');
  return [...Map.groupBy(errors, workerOf)].flatMap(([worker, own]) =>
    own.slice(worker.startsWith('read') ? 0 : 1),
  );
}

/** Returns each event, with the one that ends it. */
function eventsOf(cluster: MachineCluster): readonly (readonly [Event, Event?])[] {
  const { hosts } = cluster;
  const fault = (name: string, maxPauseMs: number, strike: (host: string) => unknown): Event => ({
    name,
    maxPauseMs,
    run: async (victim) => {
      await strike(cluster.hostOf(victim));
      await sleep(OUTAGE_MS);
    },
  });
  const planned = (name: string, run: Event['run']): Event => ({
    name,
    maxPauseMs: 2_000,
    isPlanned: true,
    run: (victim) => run(victim).then(() => cluster.untilWell()),
  });
  return [
    [planned('rolling restart', (victim) => cluster.run(victim, 'restart --rolling'))],
    [
      fault('killed', 5_000, (host) => hosts.signal(host, 'SIGKILL')),
      planned('started again', async (victim) => cluster.serve(victim)),
    ],
    [
      fault('frozen', 5_000, (host) => hosts.signal(host, 'SIGSTOP')),
      planned('thawed', async (victim) => hosts.signal(cluster.hostOf(victim), 'SIGCONT')),
    ],
    [
      fault('unplugged', 5_000, (host) => hosts.networks.unplug(host)),
      planned('plugged in', () => hosts.networks.heal()),
    ],
    [
      fault('cut off from the other two', 12_000, (host) => cluster.cutOff(host)),
      planned('reconnected', () => hosts.networks.heal()),
    ],
    [
      fault('switched off', 5_000, (host) => hosts.switchOff(host)),
      planned('replaced', (victim) => cluster.replace(victim)),
    ],
  ];
}

class MachineCluster {
  readonly hosts: Hosts;
  readonly #unused: string[];
  readonly #hostOf = new Map<string, string>();

  constructor(hosts: Hosts, names: readonly string[]) {
    this.hosts = hosts;
    this.#unused = [...names];
  }

  hostOf(zone: string): string {
    return this.#hostOf.get(zone) as string;
  }

  /** Returns the arguments of the proxy. */
  async create(): Promise<readonly string[]> {
    const first = this.#setUp('az1', `init --name trial --backup ${join(this.hosts.folder, 'backup')}`);
    const invitation = await first.prints(INVITATION);
    await this.#setUp('az2', `join ${invitation}`).prints(/This machine is/);
    return (await this.#setUp('az3', `join ${invitation}`).prints(/(?<=tidemark )proxy .*\n/))
      .trim()
      .split(' ');
  }

  run(zone: string, command: string): Promise<string> {
    return this.hosts.run(this.hostOf(zone), `tidemark ${command}`);
  }

  async serve(zone: string): Promise<void> {
    await this.hosts.start(this.hostOf(zone), 'exec tidemark serve').prints(/is ready/);
  }

  async replace(zone: string): Promise<void> {
    const printed = await this.run(ZONES.find((other) => other !== zone) as string, 'invite');
    await this.#setUp(zone, `join ${INVITATION.exec(printed)?.[0]} --replace ${zone}`).prints(/is ready/);
  }

  async cutOff(host: string): Promise<void> {
    const { networks } = this.hosts;
    const others = [...this.#hostOf.values()].filter((other) => other !== host);
    await Promise.all(others.flatMap((other) => [networks.lose(host, other), networks.lose(other, host)]));
  }

  /** Returns the machine of the primary. */
  async untilWell(): Promise<string> {
    const untilMs = performance.now() + WELL_WITHIN_MS;
    for (;;) {
      await sleep(CALM_MS);
      const status = await this.run('az1', 'status').catch(String);
      if (status.startsWith('All is well')) break;
      if (performance.now() > untilMs) throw new Error(`the cluster has not become well:\n${status}`);
    }
    const { computeNodes } = JSON.parse(await this.run('az1', 'status --json')) as ClusterReport;
    return (
      computeNodes.find(({ volumes }) => volumes?.some(({ role }) => role === 'holder'))?.computeId ?? 'az1'
    );
  }

  #setUp(zone: string, command: string): Command {
    const host = this.#unused.shift() as string;
    this.#hostOf.set(zone, host);
    return this.hosts.start(host, `exec tidemark ${command} --address ${this.hosts.addressOf(host)}`);
  }
}

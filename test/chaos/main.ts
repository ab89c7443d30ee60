/**
 * `npm run chaos -- …`: real processes under real faults. Progress goes to stderr, a one-line summary to
 * stdout, and details to `--json FILE`. The exit code is 1 if a rule was broken, 2 for an unknown command,
 * and 130 after an interrupt.
 */
import { parseArgs } from 'node:util';
import { runZones } from './commands/az.ts';
import { runBackups } from './commands/backup.ts';
import { runBitrot } from './commands/bitrot.ts';
import { runCutOff } from './commands/cut-off.ts';
import { runDisks } from './commands/disks.ts';
import { runHosts } from './commands/hosts.ts';
import { runIdle } from './commands/idle.ts';
import { runMachines } from './commands/machines.ts';
import { runMayhem } from './commands/mayhem.ts';
import { runMembers } from './commands/members.ts';
import { runNetwork } from './commands/network.ts';
import { runReads } from './commands/reads.ts';
import { runRepair } from './commands/repair.ts';
import { runRollbacks } from './commands/rollback.ts';
import { runSlow } from './commands/slow.ts';
import { runSoak } from './commands/soak.ts';
import { runUpgrades } from './commands/upgrade.ts';
import { runZombies } from './commands/zombie.ts';
import { type CommandContext, lastLine, type Report, writeReport } from './report.ts';

type Numbers = Readonly<
  Record<
    | 'kills'
    | 'powercuts'
    | 'rounds'
    | 'nodes'
    | 'minutes'
    | 'flips'
    | 'reads'
    | 'volumes'
    | 'megabytes'
    | 'rate',
    number | null
  >
>;

interface Flags {
  readonly exhaustive: boolean;
  readonly from?: string;
}

interface Command {
  readonly usage: string;
  readonly does: string;
  /** What the machine must have. */
  readonly needs?: string;
  readonly run: (context: CommandContext, numbers: Numbers, flags: Flags) => Promise<Report>;
}

const COMMANDS: Readonly<Record<string, Command>> = {
  mayhem: {
    usage: '--kills N --powercuts N',
    does: 'random SIGKILLs, SIGSTOPs and power cuts under load, until there were that many',
    needs: 'root, ext4 on a loop device and perl for power cuts',
    run: (context, { kills, powercuts }) =>
      runMayhem(context, { kills: kills ?? (powercuts === null ? 50 : 0), powerCuts: powercuts ?? 0 }),
  },
  hosts: {
    usage: '--hosts --rounds N | --minutes M',
    does: 'lost packets, hung disks, wrong clocks and replaced machines, with and without TLS',
    needs: 'root, iproute2 and a C compiler',
    run: (context, { rounds, minutes }) =>
      minutes === null
        ? runHosts(context, rounds ?? 12)
        : runHosts(context, rounds ?? Number.POSITIVE_INFINITY, minutes),
  },
  machines: {
    usage: 'machines --rounds N',
    does: 'three machines behind the proxy are restarted, lost and replaced: errors and pauses of an application',
    needs: 'root and iproute2; --from names an installed package',
    run: (context, { rounds }, { from }) => runMachines(context, rounds ?? 2, from),
  },
  soak: {
    usage: 'soak --minutes M --volumes N',
    does: 'one cluster under the faults of --hosts and --rate N writes a second: resources must stay within their bounds',
    needs: 'root, iproute2, a C compiler, cgroups and loop devices',
    run: (context, { minutes, volumes, rate }) =>
      runSoak(context, { minutes: minutes ?? 90, volumes: volumes ?? 200, rate: rate ?? 3 }),
  },
  zombie: {
    usage: 'zombie --rounds N',
    does: 'deposed writers and planned failovers: no stale read, no lost write',
    needs: 'root and iproute2 for a writer that cannot receive',
    run: (context, { rounds }) => runZombies(context, rounds ?? 8),
  },
  'cut-off': {
    usage: 'cut-off --rounds N',
    does: 'live primaries that are cut off: time until another writes; no stale read, nothing lost',
    needs: 'root and iproute2',
    run: (context, { rounds }) => runCutOff(context, rounds ?? 10),
  },
  reads: {
    usage: 'reads --reads N',
    does: 'N checked reads from three compute nodes: half without faults, half with kills',
    run: (context, { reads }) => runReads(context, reads ?? 100_000),
  },
  az: {
    usage: 'az --rounds N',
    does: 'a zone goes away, then one more node: how long clients wait, at each step',
    needs: 'root and iproute2 to unplug a zone',
    run: (context, { rounds }) => runZones(context, rounds ?? 6),
  },
  network: {
    usage: 'network --rounds N',
    does: 'links unplugged and routes cut, in one or both directions',
    needs: 'root and iproute2',
    run: (context, { rounds }) => runNetwork(context, rounds ?? 8),
  },
  members: {
    usage: 'members --rounds N',
    does: 'storage nodes replaced and drained under load and kills',
    run: (context, { rounds }) => runMembers(context, rounds ?? 7),
  },
  repair: {
    usage: 'repair --volumes N --megabytes M',
    does: 'all six storage nodes are destroyed in turn, and replaced without an operator; then a zone fails',
    run: (context, { volumes, megabytes }) =>
      runRepair(context, { volumes: volumes ?? 200, megabytes: megabytes ?? 1_000 }),
  },
  upgrade: {
    usage: 'upgrade --rounds N',
    does: 'processes are upgraded one by one under load, also --from CHECKOUT; then the level is raised',
    run: (context, { rounds }, { from }) => runUpgrades(context, rounds ?? 3, from),
  },
  idle: {
    usage: 'idle --rounds N --minutes M',
    does: 'faults after --volumes N have idled for M minutes; --from CHECKOUT upgrades from that release',
    run: (context, { rounds, minutes, volumes }, { from }) =>
      runIdle(context, {
        rounds: rounds ?? 8,
        volumes: volumes ?? 30,
        idleMs: (minutes ?? 1) * 60_000,
        from,
      }),
  },
  backup: {
    usage: 'backup --rounds N',
    does: 'kills, a store cut off, backtracks, clones, drops; then random points in time are restored',
    run: (context, { rounds }) => runBackups(context, rounds ?? 50),
  },
  rollback: {
    usage: 'rollback --rounds N',
    does: 'nodes that restart with an old disk, just when the quorum depends on them',
    run: (context, { rounds }) => runRollbacks(context, rounds ?? 4),
  },
  disks: {
    usage: 'disks --rounds N',
    does: 'disks that are full, disks whose writes and syncs fail',
    needs: 'root for full disks, and strace for failing ones',
    run: (context, { rounds }) => runDisks(context, rounds ?? 7),
  },
  bitrot: {
    usage: 'bitrot --flips N | --exhaustive',
    does: 'flipped bits in every file of a stopped node: harmless, or found and repaired',
    run: (context, { flips }, { exhaustive }) => runBitrot(context, exhaustive ? null : (flips ?? 2_000)),
  },
  slow: {
    usage: 'slow --nodes N --minutes M',
    does: 'commits and memory under full load with N nodes stopped, then crawling',
    needs: 'Linux',
    run: (context, { nodes, minutes }) => runSlow(context, nodes ?? 2, minutes ?? 1),
  },
};

function usage(): string {
  const lines = Object.values(COMMANDS).flatMap(({ usage, does, needs }) => [
    `  ${usage.padEnd(32)} ${does}`,
    ...(needs === undefined ? [] : [`${' '.repeat(35)}needs ${needs}`]),
  ]);
  return [
    'npm run chaos -- …',
    ...lines,
    'Options of all commands:',
    '  --seed N      the same faults in the same order, but not the same timing',
    '  --json FILE   writes the details',
    '  --verbose     prints the events of every trial',
    'What cannot run on this machine is skipped, and named in capitals. A trial that breaks a rule keeps the data',
    'and logs of every process, and prints their path. Ctrl-C leaves no process, mount or namespace behind.',
    '',
  ].join('\n');
}

async function main(): Promise<number> {
  const { values, positionals } = parseArgs({
    allowPositionals: true,
    options: {
      hosts: { type: 'boolean', default: false },
      kills: { type: 'string' },
      powercuts: { type: 'string' },
      rounds: { type: 'string' },
      nodes: { type: 'string' },
      minutes: { type: 'string' },
      reads: { type: 'string' },
      flips: { type: 'string' },
      exhaustive: { type: 'boolean', default: false },
      volumes: { type: 'string' },
      megabytes: { type: 'string' },
      rate: { type: 'string' },
      from: { type: 'string' },
      seed: { type: 'string' },
      json: { type: 'string' },
      verbose: { type: 'boolean', default: false },
      help: { type: 'boolean', default: false },
    },
  });
  if (values.hosts) positionals.push('hosts');
  const isEmpty = positionals.length === 0 && values.kills === undefined && values.powercuts === undefined;
  const command = COMMANDS[positionals[0] ?? 'mayhem'];
  if (values.help) {
    process.stdout.write(usage());
    return 0;
  }
  if (isEmpty || command === undefined || positionals.length > 1) {
    process.stderr.write(usage());
    return 2;
  }
  const context: CommandContext = {
    seed: number('seed', values.seed) ?? Math.floor(Math.random() * 1_000_000),
    signal: interruption(),
    console: { progress: (line) => process.stderr.write(`${line}\n`), isVerbose: values.verbose },
  };
  const startedMs = performance.now();
  try {
    const numbers = {
      kills: number('kills', values.kills),
      powercuts: number('powercuts', values.powercuts),
      rounds: number('rounds', values.rounds),
      nodes: number('nodes', values.nodes),
      minutes: number('minutes', values.minutes),
      reads: number('reads', values.reads),
      volumes: number('volumes', values.volumes),
      megabytes: number('megabytes', values.megabytes),
      rate: number('rate', values.rate),
      flips: number('flips', values.flips),
    };
    const report = await command.run(context, numbers, values);
    for (const what of report.skipped) process.stderr.write(`SKIPPED: ${what}\n`);
    if (values.json !== undefined) writeReport(values.json, report);
    process.stdout.write(`${lastLine(report, performance.now() - startedMs)}\n`);
    return report.violations.length === 0 ? 0 : 1;
  } catch (error) {
    if (!context.signal.aborted) throw error;
    return 130;
  }
}

/** Aborts at the first Ctrl-C, so that everything is cleaned up. A second one exits immediately. */
function interruption(): AbortSignal {
  const interrupted = new AbortController();
  for (const signal of ['SIGINT', 'SIGTERM'] as const) {
    process.on(signal, () => {
      if (interrupted.signal.aborted) process.exit(130);
      process.stderr.write('interrupted: ending the processes\n');
      interrupted.abort();
    });
  }
  return interrupted.signal;
}

function number(name: string, text: string | undefined): number | null {
  if (text === undefined) return null;
  if (!/^\d+(\.\d+)?$/.test(text)) throw new Error(`--${name} takes a number, not ${text}`);
  return Number(text);
}

process.exitCode = await main();

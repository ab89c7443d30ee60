/** Restarts the machines one at a time. Each is stopped only when all others do their full share, so writes continue. */
import { setTimeout as sleep } from 'node:timers/promises';
import { isTidemarkError, TidemarkError } from '../../../../src/base/errors.ts';
import { type MachineReport, type MachinesReport, problemOf } from '../../../../src/messages/machines.ts';

export const DEFAULT_PATIENCE_MS = 120_000;
const POLL_MS = 500;
const PROGRESS_MS = 10_000;
/** The compute nodes need this long to reconnect to storage nodes that vote again. */
const RECONNECT_MS = 5_000;

/** A way to the agents, through a compute node or on a machine. */
export interface Machines {
  report(): Promise<MachinesReport>;
  restart(name: string): Promise<unknown>;
}

export interface RestartOptions {
  /** How long a machine may show no progress. */
  readonly patienceMs: number;
  readonly say: (text: string) => void;
}

/** Resolves with the machines as they were before, and as they came back. */
export async function restartRolling(
  machines: Machines,
  { patienceMs, say }: RestartOptions,
): Promise<{ readonly before: readonly MachineReport[]; readonly after: readonly MachineReport[] }> {
  const { machines: before } = await machines.report();
  const silent = before.find(({ state }) => state === null);
  if (silent !== undefined) {
    throw new TidemarkError(
      'NO_QUORUM',
      `no machine was restarted, because ${silent.name} does not respond`,
      {
        nextStep: 'Start or replace it first, as `tidemark status` advises.',
      },
    );
  }
  // A restart may be the cure of a machine that is unwell, and no other could go before it.
  const order = before.toSorted((a, b) => Number(problemOf(b) !== null) - Number(problemOf(a) !== null));
  const after: MachineReport[] = [];
  for (const machine of order) {
    if (after.length > 0) await sleep(RECONNECT_MS);
    say(`Restarting ${machine.name}`);
    await machines.restart(machine.name).catch((error: unknown) => {
      // The machine that relays the request may stop before it responds. The wait shows whether it has restarted.
      if (!isTidemarkError(error, 'OUTCOME_UNKNOWN')) throw error;
    });
    const back = await returnOf(machine, machines, { patienceMs, say });
    say(`${back.name} is back, with version ${back.state?.version}`);
    after.push(back);
  }
  return { before, after };
}

async function returnOf(
  old: MachineReport,
  machines: Machines,
  { patienceMs, say }: RestartOptions,
): Promise<MachineReport> {
  const seen = new Set<string>();
  let untilMs = 0;
  let saidMs = performance.now();
  for (;;) {
    await sleep(POLL_MS);
    let problem: string | null;
    try {
      const now = (await machines.report()).machines.find(({ name }) => name === old.name) ?? old;
      problem = now.state?.startId === old.state?.startId ? 'it has not stopped' : problemOf(now);
      if (problem === null) return now;
    } catch (error) {
      if (!isTidemarkError(error)) throw error;
      problem = error.message;
    }
    if (performance.now() - saidMs >= PROGRESS_MS) {
      say(`Waiting for ${old.name}: ${problem}`);
      saidMs = performance.now();
    }
    // A problem that returns, as in a loop of crashes, is no progress.
    if (!seen.has(problem)) untilMs = performance.now() + patienceMs;
    seen.add(problem);
    if (performance.now() < untilMs) continue;
    throw new TidemarkError('TIMEOUT', `${old.name} has not come back: ${problem}`, {
      nextStep: `No further machine was restarted. Look at \`journalctl -u tidemark\` and the folder logs on ${new URL(old.url).hostname}, and then run this command again.`,
    });
  }
}

/** `tidemark restart --rolling` restarts the machines of a cluster while it serves. */
import type { Command } from 'commander';
import { AdminClient } from '../../../../client/remote/admin.ts';
import { AGENT_CALL_TIMEOUT_MS } from '../../../../src/adapters/machine-calls.ts';
import { OwnAgent } from '../tasks/own-agent.ts';
import { DEFAULT_PATIENCE_MS, type Machines, restartRolling } from '../tasks/rolling-restart.ts';
import { findMachine } from '../this-machine.ts';
import type { CliContext } from '../../../terminal/context.ts';
import { durationMs } from '../../../terminal/points-in-time.ts';
import { printable } from '../../../terminal/width.ts';
import { targetCommand, type TargetFlags, targetOf } from '../../../commands/target-options.ts';

interface RestartFlags extends TargetFlags {
  readonly timeout: string;
}

export function addRestartCommand(program: Command, context: CliContext): void {
  targetCommand(program, 'restart')
    .summary('Restart the machines one at a time, for a new version or new settings.')
    .description(
      'Restart the machines one at a time, while the cluster serves. Each then runs the version that is installed on it, ' +
        'with its settings.env. The command stops at the first machine that does not come back.',
    )
    .requiredOption('--rolling', 'restart all machines, one at a time')
    .option(
      '--timeout <DURATION>',
      'how long a machine may show no progress',
      `${DEFAULT_PATIENCE_MS / 1_000}s`,
    )
    .action(async (flags: RestartFlags) => {
      context.finishWithoutReader();
      const say = (text: string): void => void context.stdout.write(`${printable(text)}\n`);
      const patienceMs = durationMs(flags.timeout);
      const { before, after } = await restartRolling(machinesAt(flags, context), { patienceMs, say });
      say(`Restarted ${after.length} machines.`);
      const versions = new Set(after.map(({ state }) => state?.version));
      if (versions.size > 1)
        say('Their versions differ. Install the same one on all, and restart them again.');
      else if (before.some(({ state }) => !versions.has(state?.version)))
        say('When you no longer want to go back, complete the upgrade with `tidemark upgrade`.');
    });
}

/** On a machine, the command needs no compute node, because the restart may be meant to repair that node. */
function machinesAt(flags: RestartFlags, context: CliContext): Machines {
  const isElsewhere = (flags.url ?? flags.authToken) !== undefined || Boolean(context.env.TIDEMARK_URL);
  const own = isElsewhere ? null : findMachine(context);
  if (own !== null) return new OwnAgent(own);
  // Each new client chooses one of the URLs again.
  const admin = (): AdminClient => new AdminClient(targetOf(flags, context));
  return {
    report: () => admin().call('GET /-/machines'),
    restart: (name) =>
      admin().call('POST /-/machines/NAME/restart', { names: [name] }, AGENT_CALL_TIMEOUT_MS),
  };
}

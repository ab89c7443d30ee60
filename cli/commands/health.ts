/** `tidemark health` checks one process and exits with 0 or 1, for use as a container health check. */
import type { Command } from 'commander';
import { closing } from '../../src/base/cleanup.ts';
import { TidemarkError, unlessThrown } from '../../src/base/errors.ts';
import { parseHostPort } from '../../src/register/node-list.ts';
import { hungDiskText, runsTwiceText, whyNotVoting } from '../../src/messages/voting.ts';
import type { StatusReply } from '../../src/messages/status.ts';
import { AdminClient } from '../../client/remote/admin.ts';
import type { CliContext } from '../terminal/context.ts';
import { targetCommand, type TargetFlags, targetOf } from './target-options.ts';
import { silentLogger } from '../../src/adapters/logger.ts';
import { totalsOf } from '../../src/messages/segment-totals.ts';
import { addSharedFlags, resolveSharedSettings } from '../process/settings.ts';
import { openMutualTls, TLS_SETTINGS, type TlsSettings } from '../process/tls-settings.ts';
import { clockOffsetText } from '../../src/timeline/clock-skew.ts';
import { printable } from '../terminal/width.ts';

interface HealthFlags extends TargetFlags {
  readonly storageNode?: string;
  readonly voting?: boolean;
}

const TIMEOUT_MS = 3_000;

export function addHealthCommand(program: Command, context: CliContext): void {
  const command = targetCommand(program, 'health')
    .description('Check the health of a process. Exits with 0 if it is healthy, and 1 if not.')
    .option('--storage-node <HOST:PORT>', 'check this storage node instead of the compute node')
    .option(
      '--voting',
      'also require that the storage node counts in all its quorums, so that the next node can be restarted',
    )
    .option('--json', 'print JSON')
    .action(async (flags: HealthFlags) => {
      const answer =
        flags.storageNode === undefined
          ? await computeHealth(flags, context)
          : await storageHealth(
              flags.storageNode,
              flags.voting === true,
              resolveSharedSettings(TLS_SETTINGS, flags, context.env),
            );
      context.stdout.write(
        flags.json === true ? `${JSON.stringify({ ok: true, ...answer })}\n` : `${answer.text}\n`,
      );
    });
  addSharedFlags(command, TLS_SETTINGS);
}

async function computeHealth(flags: HealthFlags, context: CliContext): Promise<{ readonly text: string }> {
  const { ok, status, body } = await new AdminClient(targetOf(flags, context)).answers('/readyz');
  const warning = textIn(body, 'warning');
  if (!ok) {
    const reason = textIn(body, 'reason');
    const why =
      reason === null ? body.trim() : printable(warning === null ? reason : `${reason}; ${warning}`);
    throw new TidemarkError('UNAVAILABLE', `the compute node is not ready (HTTP ${status}): ${why}`);
  }
  return { text: warning === null ? 'ready' : `ready, but ${printable(warning)}` };
}

/** A proxy may answer in the node's place, with any body. */
function textIn(body: string, field: 'reason' | 'warning'): string | null {
  const text: unknown = unlessThrown(() => JSON.parse(body)[field], null);
  return typeof text === 'string' ? text : null;
}

/** The node read its clock between `sentMs` and now. An old release tells no time. */
function clockNote({ nowMicros }: StatusReply, sentMs: number): string {
  const toldMs = nowMicros / 1_000;
  const text =
    nowMicros > 0 ? clockOffsetText(toldMs - Math.min(Math.max(toldMs, sentMs), Date.now())) : null;
  return text === null ? '' : `, but its clock is ${text} this machine's`;
}

async function storageHealth(
  address: string,
  mustVote: boolean,
  settings: TlsSettings,
): Promise<{ readonly text: string }> {
  parseHostPort(address);
  const { GrpcStorageNodeClient } = await import('../../src/adapters/grpc/client.ts');
  const { startProgressOf } = await import('../../src/adapters/grpc/starting-server.ts');
  const tls = await openMutualTls(settings, silentLogger);
  using client = closing(new GrpcStorageNodeClient({ address }, undefined, tls));
  try {
    const sentMs = Date.now();
    const status = await client.call(
      'status',
      { clusterId: '', onlyTotals: true },
      { timeoutMs: TIMEOUT_MS },
    );
    requireSoundDisk(status);
    if (mustVote) requireVoting(status);
    const twice = runsTwiceText(status);
    const { nodeId, version } = status;
    return {
      text: `${nodeId} is up, version ${version}, ${totalsOf(status).segments} segments${twice === null ? '' : `, but ${twice}`}${clockNote(status, sentMs)}`,
    };
  } catch (error) {
    if (startProgressOf(error) === null) throw error;
    throw new TidemarkError('UNAVAILABLE', (error as Error).message, {
      cause: error,
      nextStep: 'Wait until the storage node has read its store.',
    });
  }
}

function requireSoundDisk(status: StatusReply): void {
  const hung = hungDiskText(status);
  if (hung === null) return;
  throw new TidemarkError('UNAVAILABLE', `storage node ${status.nodeId} is up, but ${hung}`, {
    nextStep:
      "Check the disk and the machine's system log, and do not stop another storage node in the meantime.",
  });
}

function requireVoting(status: StatusReply): void {
  const why = whyNotVoting(status);
  if (why === null) return;
  throw new TidemarkError(
    'UNAVAILABLE',
    `storage node ${status.nodeId} is up, but does not vote yet: ${why}`,
    {
      nextStep:
        'Wait, and do not stop another storage node in the meantime. `tidemark status` shows all nodes.',
    },
  );
}

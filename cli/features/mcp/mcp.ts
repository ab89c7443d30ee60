/** `tidemark mcp` lets a coding agent read volumes and try changes on clones (docs/guides/mcp.md). */
import type { Command } from 'commander';
import { isVolumePattern } from '../../../src/access/roles.ts';
import { badRequest } from '../../../src/base/errors.ts';
import { KIB, VOLUME_NAME_PATTERN } from '../../../src/base/limits.ts';
import { MIN_RESULT_BYTES } from './budget.ts';
import { cloneName, Sandbox } from './sandbox.ts';
import { serveMcp } from './server.ts';
import { byteCount, wholeNumber } from '../../process/settings.ts';
import type { CliContext } from '../../terminal/context.ts';
import { durationMs } from '../../terminal/points-in-time.ts';
import { collect } from '../../commands/repeated-option.ts';
import { targetCommand, type TargetFlags, targetOf } from '../../commands/target-options.ts';
import { locate } from '../../../client/remote/locate.ts';

interface McpFlags extends TargetFlags {
  readonly allowWrites?: readonly string[];
  readonly clonePrefix: string;
  readonly expiresIn: string;
  readonly maxRows?: number;
  readonly maxBytes?: number;
  readonly timeout: string;
}

const DEFAULT_MAX_ROWS = 200;
/** This is about 16,000 tokens, which leaves an agent most of its context. */
const DEFAULT_MAX_BYTES = 64 * KIB;
/** A timer cannot be set for much longer than three weeks. */
const MAX_TIMEOUT = '1d';
const MAX_LIFETIME = '3650d';

export function addMcpCommand(program: Command, context: CliContext): void {
  targetCommand(program, 'mcp')
    .description(
      'Let a coding agent read volumes and try changes on clones, over the Model Context Protocol.',
    )
    .option(
      '--allow-writes <VOLUME>',
      'also allow writes to this volume, or to a pattern such as dev-*; may be repeated',
      collect,
    )
    .option('--clone-prefix <TEXT>', 'how the names of the clones that the agent creates begin', 'mcp-')
    .option('--expires-in <DURATION>', 'lifetime of the clones that the agent creates', '2h')
    .option('--max-rows <N>', `most rows in a result (default ${DEFAULT_MAX_ROWS})`, wholeNumber(1))
    .option('--max-bytes <SIZE>', `largest result (default ${DEFAULT_MAX_BYTES / KIB}KiB)`, byteCount())
    .option('--timeout <DURATION>', 'stop a call after this long', '30s')
    .action(async (flags: McpFlags) => {
      const {
        allowWrites = [],
        clonePrefix,
        maxRows = DEFAULT_MAX_ROWS,
        maxBytes = DEFAULT_MAX_BYTES,
      } = flags;
      const target = await locate(targetOf(flags, context));
      if (target.volume.includes('@'))
        throw badRequest('the URL must not name a point in time, because each call chooses its own');
      for (const pattern of allowWrites)
        if (!isVolumePattern(pattern))
          throw badRequest(`--allow-writes ${pattern} is not a volume name or a pattern such as dev-*`);
      if (!VOLUME_NAME_PATTERN.test(cloneName(clonePrefix)))
        throw badRequest(
          '--clone-prefix must have at most 53 characters from a–z, 0–9 and "-", and not begin with "-"',
        );
      if (maxBytes < MIN_RESULT_BYTES)
        throw badRequest(`--max-bytes must be at least ${MIN_RESULT_BYTES / KIB}KiB`);
      const cloneLifetimeMs = boundedMs('--expires-in', flags.expiresIn, MAX_LIFETIME);
      const timeoutMs = boundedMs('--timeout', flags.timeout, MAX_TIMEOUT);
      await serveMcp(
        new Sandbox({ target, allowWrites, cloneLifetimeMs, clonePrefix }),
        { maxRows, maxBytes, timeoutMs },
        context,
      );
    });
}

function boundedMs(flag: string, text: string, maximum: string): number {
  const ms = durationMs(text);
  if (ms === 0 || ms > durationMs(maximum)) throw badRequest(`${flag} must be between 1s and ${maximum}`);
  return ms;
}

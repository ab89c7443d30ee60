/** `tidemark insights` shows which statements take the most time and what they wait for. */
import type { Command } from 'commander';
import type { InsightsReport } from '../../../compute-node/features/insights/report.ts';
import { badRequest, TidemarkError } from '../../../src/base/errors.ts';
import { parsePointInTime } from '../../../src/timeline/point-in-time.ts';
import { AdminClient } from '../../../client/remote/admin.ts';
import { checkVolume } from '../../../client/remote/target.ts';
import { insightsText } from './insights-report.ts';
import type { CliContext } from '../../terminal/context.ts';
import { printResult, targetCommand, type TargetFlags, targetOf } from '../../commands/target-options.ts';

interface InsightsFlags extends TargetFlags {
  readonly last: string;
  readonly limit: string;
}

export function addInsightsCommand(program: Command, context: CliContext): void {
  targetCommand(program, 'insights')
    .description('Show which statements take the most time and what they wait for, across all compute nodes.')
    .argument('[VOLUME]', 'show only this volume')
    .option('--last <TIME>', 'period to report, up to 1h', '15m')
    .option('--limit <N>', 'number of statements to list', '20')
    .option('--json', 'print JSON')
    .action(async (volume: string | undefined, flags: InsightsFlags) => {
      if (volume !== undefined) checkVolume(volume);
      const limit = Number(flags.limit);
      if (!Number.isSafeInteger(limit) || limit < 1) throw bad(`--limit ${flags.limit}`, 'a whole number');
      const query = { from: Date.now() - lengthMs(flags.last), volume };
      const client = new AdminClient(targetOf(flags, context));
      const report = (await client.call('GET /-/insights', { query })) as InsightsReport;
      printResult(context, flags, report, insightsText(report, limit, context.style));
    });
}

/** Parses a duration such as `15m` or `1h`, with the syntax of a relative point in time. */
function lengthMs(text: string): number {
  try {
    const pointInTime = parsePointInTime(`-${text.replace(/^-/, '')}`);
    if (pointInTime.kind === 'ago') return Math.ceil(pointInTime.micros / 1_000);
  } catch (error) {
    if (!(error instanceof TidemarkError)) throw error;
  }
  throw bad(`--last ${text}`, 'a duration, such as 15m or 1h');
}

function bad(what: string, wanted: string): TidemarkError {
  return badRequest(`"${what}" is not valid: expected ${wanted}`);
}

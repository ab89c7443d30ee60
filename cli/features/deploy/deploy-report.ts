/** Renders the output of `tidemark deploy`. */
import type {
  Comparison,
  DeploymentStatus,
  Finished,
  FollowPlan,
  ListedDeployment,
  PlannedTable,
  Progress,
  Switched,
} from '../../../compute-node/features/deploy/api.ts';
import { formatTime } from '../../../src/timeline/point-in-time.ts';
import { formatDuration } from '../../terminal/progress.ts';
import type { Style } from '../../terminal/style.ts';
import { tableText } from '../../reports/table-text.ts';
import { counted } from '../../text/plural.ts';

export function planText(
  { tables, recognized, triggers, warnings, rollback }: FollowPlan,
  style: Style,
): string {
  const found = recognized.map((line) => `Recognized: ${line}.\n`).join('');
  const rows = tables.map((table) => [table.table, table.kind, detailOf(table)]);
  const fired =
    triggers.length === 0 ? '' : `Triggers that fire while green follows: ${triggers.join(', ')}.\n`;
  const back = rollback.keepsWrites
    ? 'Rollback is possible, and keeps the writes made to the followed tables after the switch.\n'
    : `${style.yellow('Rollback would discard the writes made after the switch')}: ${rollback.reason}\n`;
  return `${tableText(['table', 'plan', ''], rows, new Set(), style)}${found}${fired}${back}${warningsText(warnings, style)}`;
}

function warningsText(warnings: readonly string[], style: Style): string {
  return warnings.map((warning) => `${style.yellow('Warning')}: ${warning}.\n`).join('');
}

function detailOf({ table, kind, source, defaulted, isMaintained }: PlannedTable): string {
  if (isMaintained === true) return 'an index that green keeps current itself';
  if (kind === 'own') return "green's own; it does not follow";
  if (kind === 'dropped') return 'only in blue; green ignores writes to it';
  const parts = [
    source === table ? '' : `from ${source}`,
    defaulted.length === 0 ? '' : `default in ${defaulted.join(', ')}`,
  ];
  return parts.filter((part) => part !== '').join('; ');
}

export function statusText(status: DeploymentStatus, style: Style): string {
  const { name, live, standby, state, lagMs, halt, verification, rollback } = status;
  const lines: (readonly [string, string])[] = [
    ['live', `${name} (${live})`],
    ['standby', `${standby} (${live === 'blue' ? 'green' : 'blue'})`],
    ['state', state === 'halted' ? style.red(state) : state],
  ];
  if (lagMs !== null) lines.push(['lag', formatDuration(lagMs)]);
  if (halt !== null) lines.push(['reason', halt.message]);
  const outcome = verification?.hasPassed ? style.green('passed') : style.red('failed');
  const detail = verification?.problem ?? `${verification?.rows.toLocaleString('en')} rows`;
  lines.push([
    'verification',
    verification === null ? 'not run' : `${outcome} at ${formatTime(verification.atMicros)}: ${detail}`,
  ]);
  if (rollback !== null)
    lines.push(['rollback', rollback.keepsWrites ? 'keeps writes' : `discards writes: ${rollback.reason}`]);
  return `${lines.map(([label, text]) => `  ${style.dim(label.padEnd(12))}  ${text}\n`).join('')}${nextStepOf(status)}\n`;
}

function nextStepOf({ name, live, standby, state, halt, verification, migration }: DeploymentStatus): string {
  if (halt?.nextStep != null) return halt.nextStep;
  if (state === 'migrating')
    return `Migrate ${standby} with any tool, then run \`tidemark deploy follow ${name}\`.`;
  if (live === 'green' && migration !== undefined)
    return `It ends by itself. Until then, \`tidemark deploy rollback ${name}\` undoes ${migration}.`;
  if (live === 'green')
    return `Next: \`tidemark deploy finish ${name}\`, or \`tidemark deploy rollback ${name}\`.`;
  return `Next: \`tidemark deploy ${verification?.hasPassed ? 'switch' : 'verify'} ${name}\`.`;
}

export function verificationText(
  { hasPassed, tables, rows, problems, problemCount, warnings, nextStep }: Comparison,
  style: Style,
): string {
  const checked = `${counted(rows, 'row')} in ${counted(tables, 'table')}`;
  if (hasPassed)
    return `${style.green('Verification passed')}: ${checked} match.\n${warningsText(warnings, style)}`;
  const more =
    problemCount > problems.length
      ? `  and ${counted(problemCount - problems.length, 'more problem')}\n`
      : '';
  const listed = problems.map(({ table, message }) => `  ${style.bold(table)}: ${message}\n`).join('');
  return `${style.red('Verification failed')}: ${counted(problemCount, 'problem')} among ${checked}.\n${listed}${more}${nextStep == null ? '' : `${nextStep}\n`}`;
}

export function switchedText({ name, live, standby, pauseMs, hasDiscardedWrites }: Switched): string {
  const done = `${name} is now ${live}; clients waited ${formatDuration(pauseMs)}.`;
  return hasDiscardedWrites
    ? `${done} The deployment has ended, and ${standby} keeps the writes that ${name} lacks.\n`
    : `${done} ${live === 'green' ? 'Blue' : 'Green'} is ${standby} until \`tidemark deploy finish ${name}\`.\n`;
}

export function finishedText({ name, live, dropped, keepsHistory }: Finished): string {
  const end = keepsHistory ? `is gone. Its history stays readable as ${name}@WHEN` : 'was dropped';
  return `Finished the deployment: ${name} is ${live}, and ${dropped} ${end}.\n`;
}

export function listText(
  deployments: readonly (ListedDeployment & { readonly isHalted: boolean })[],
  style: Style,
): string {
  if (deployments.length === 0) return 'No deployment is unfinished.\n';
  const rows = deployments.map(({ name, stage, isHalted, migration = '', nextStep }) => [
    name,
    isHalted ? style.red(`${stage}, halted`) : stage,
    migration,
    isHalted ? `\`tidemark deploy status ${name}\` has the reason.` : (nextStep ?? 'It ends by itself.'),
  ]);
  return tableText(['volume', 'stage', 'migration', 'next step'], rows, new Set(), style);
}

export function progressText(progress: Extract<Progress, { kind: 'progress' }>): string {
  if (progress.step === 'catching-up')
    return `Catching up; the oldest change has waited ${formatDuration(progress.lagMs)}`;
  if (progress.step === 'backing-up') return 'Waiting for the backup of green';
  const { table, tablesDone, tables, rows } = progress;
  return `Verifying ${table}, table ${tablesDone + 1} of ${tables}; ${counted(rows, 'row')} so far`;
}

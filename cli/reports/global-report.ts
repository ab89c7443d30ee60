/** Renders the output of `tidemark global`. */
import type { GlobalStatus, Verified } from '../../compute-node/global/api.ts';
import { formatDuration } from '../terminal/progress.ts';
import type { Style } from '../terminal/style.ts';
import { tableText } from './status-report.ts';

export function primaryRegionOf({ role, region, otherRegion }: GlobalStatus): string {
  return role === 'primary' ? region : otherRegion;
}

export function globalText(statuses: readonly GlobalStatus[], style: Style): string {
  const rows = statuses.map((status) => {
    const { name, role, region, otherRegion, state, lagMs, lastContactMs, maxLagMs, isMaxLagEnforced } =
      status;
    const [here, there] = [`${region} (here)`, otherRegion];
    return [
      name,
      ...(role === 'primary' ? [here, there] : [there, here]),
      state,
      formatDuration(lagMs),
      lastContactMs === null ? 'none' : `${formatDuration(lastContactMs)} ago`,
      maxLagMs === null
        ? 'none'
        : `${formatDuration(maxLagMs)}${isMaxLagEnforced ? '' : ' (not enforced yet)'}`,
    ];
  });
  const heads = ['volume', 'primary', 'secondary', 'state', 'lag', 'last contact', 'max lag'];
  return (
    tableText(heads, rows, new Set(), style) + statuses.map((status) => notesText(status, style)).join('')
  );
}

function notesText(status: GlobalStatus, style: Style): string {
  const { name, state, problem, isBlocked, otherRegion, tail } = status;
  const notes = [
    isBlocked &&
      style.red(`${name} accepts no writes until region '${otherRegion}' has caught up (--max-lag).`),
    problem !== null && style.yellow(`${name}: ${problem}.`),
    state === 'stale' && staleText(status, style),
    tail !== null && tailText(name, tail),
  ];
  return notes.flatMap((note) => (note === false ? [] : [`${note}\n`])).join('');
}

function staleText({ name, role, region, otherRegion, isDiverged }: GlobalStatus, style: Style): string {
  const [primary, copy] = role === 'primary' ? [region, otherRegion] : [otherRegion, region];
  const resume = `run \`tidemark global detach ${name}\`, drop the copy in region '${copy}', and add the region again`;
  if (!isDiverged)
    return `To resume, ${resume}. The drop also removes that copy's snapshots, such as an unmerged tail.`;
  return (
    style.red(
      `Region '${copy}' may hold the only copy of acknowledged commits that region '${primary}' lacks.`,
    ) +
    ` First keep them there, with \`tidemark clone ${name} NEW\` or \`tidemark export\`. Only then ${resume}.`
  );
}

function tailText(name: string, { snapshot, base }: NonNullable<GlobalStatus['tail']>): string {
  const what = `${name} had commits that were not replicated before a promotion.`;
  if (base === null) return `${what} The snapshot ${name}@${snapshot} has them. Drop it when you are done.`;
  return (
    `${what} See them with \`tidemark diff ${name}@${base} ${name}@${snapshot}\`. ` +
    `While this is the primary region, \`tidemark merge ${name}@${snapshot} ${name} --base ${name}@${base}\` applies them.`
  );
}

export function verifiedText({ name, lsn, pages, differingPages, examples }: Verified): string {
  const total = pages.toLocaleString('en');
  if (differingPages === 0) return `Both regions have the same ${total} pages of ${name}, at lsn:${lsn}.\n`;
  return (
    `${differingPages.toLocaleString('en')} of the ${total} pages of ${name} differ at lsn:${lsn}, such as ${examples.join(', ')}.\n` +
    'Run `tidemark scrub` in both regions. If they still differ, detach the volume and add the region again.\n'
  );
}

/** Renders the output of `tidemark global`. */
import type {
  Detached,
  GlobalStatus,
  SecondaryStatus,
  Verified,
} from '../../../compute-node/features/global/api.ts';
import { formatDuration } from '../../terminal/progress.ts';
import type { Style } from '../../terminal/style.ts';
import { tableText } from '../../reports/table-text.ts';

export function primaryRegionOf({ role, region, otherRegion }: GlobalStatus): string {
  return role === 'primary' ? region : otherRegion;
}

export function globalText(statuses: readonly GlobalStatus[], style: Style): string {
  const rows = statuses.flatMap((status) =>
    status.secondaries.map((secondary) => {
      const { state, lagMs, lastContactMs, maxLagMs, isMaxLagEnforced } = secondary;
      const regions = [primaryRegionOf(status), secondary.region];
      return [
        status.name,
        ...regions.map((region) => (region === status.region ? `${region} (here)` : region)),
        state,
        lastContactMs === null ? 'unknown' : formatDuration(lagMs),
        lastContactMs === null ? 'none' : `${formatDuration(lastContactMs)} ago`,
        maxLagMs === null
          ? 'none'
          : `${formatDuration(maxLagMs)}${isMaxLagEnforced ? '' : ' (not enforced yet)'}`,
      ];
    }),
  );
  const heads = ['volume', 'primary', 'secondary', 'state', 'lag', 'last contact', 'max lag'];
  return (
    tableText(heads, rows, new Set(), style) + statuses.map((status) => notesText(status, style)).join('')
  );
}

function notesText(status: GlobalStatus, style: Style): string {
  const { name, tails } = status;
  const notes = status.secondaries.flatMap((secondary) => {
    const { region, state, problem, isBlocked } = secondary;
    const subject = status.secondaries.length > 1 ? `${name} in region '${region}'` : name;
    return [
      isBlocked && style.red(`${name} accepts no writes until region '${region}' has caught up (--max-lag).`),
      problem !== null && style.yellow(`${subject}: ${problem}.`),
      state === 'stale' && staleText(status, secondary, style),
      region !== status.region &&
        secondary.tail !== null &&
        `Region '${region}' keeps commits that a promotion left behind, in ${name}@${secondary.tail.snapshot}. Run this command there for the next steps.`,
    ];
  });
  return [...notes, ...tails.map((one) => tailText(status, one))]
    .flatMap((note) => (note === false ? [] : [`${note}\n`]))
    .join('');
}

function staleText(
  status: GlobalStatus,
  { region: copy, isDiverged }: SecondaryStatus,
  style: Style,
): string {
  const { name } = status;
  const primary = primaryRegionOf(status);
  const option = status.secondaries.length > 1 ? ` --region ${copy}` : '';
  const resume = `run \`tidemark global detach ${name}${option}\`, drop the copy in region '${copy}', and add the region again`;
  if (!isDiverged)
    return `To resume, ${resume}. The drop also removes that copy's snapshots, such as an unmerged tail.`;
  return (
    style.red(
      `Region '${copy}' may hold the only copy of acknowledged commits that region '${primary}' lacks.`,
    ) +
    ` First keep them there, with \`tidemark clone ${name} NEW\` or \`tidemark export\`. Only then ${resume}.`
  );
}

function tailText(
  { name, role, region }: GlobalStatus,
  { snapshot, base }: NonNullable<GlobalStatus['tail']>,
): string {
  const what = `${name} had commits that were not replicated before a promotion.`;
  if (base === null) return `${what} The snapshot ${name}@${snapshot} has them. Drop it when you are done.`;
  const first = role === 'primary' ? '' : `\`tidemark global switchover ${name} --to ${region}\` and then `;
  return (
    `${what} See them with \`tidemark diff ${name}@${base} ${name}@${snapshot}\`. ` +
    `To apply them, run ${first}\`tidemark merge ${name}@${snapshot} ${name} --base ${name}@${base}\`.`
  );
}

export function verifiedText(verified: Verified): string {
  const { name, regions } = verified;
  const lines =
    regions.length > 1
      ? regions.map(
          (comparison) => `Compared with ${comparison.region}: ${comparisonText({ ...comparison, name })}`,
        )
      : [comparisonText(verified)];
  if (verified.differingPages > 0)
    lines.push(
      'Run `tidemark scrub` in both regions. If they still differ, detach the secondary region and add it again.',
    );
  return `${lines.join('\n')}\n`;
}

function comparisonText({ name, lsn, pages, differingPages, examples }: Omit<Verified, 'regions'>): string {
  const total = pages.toLocaleString('en');
  if (differingPages === 0) return `Both regions have the same ${total} pages of ${name}, at lsn:${lsn}.`;
  return `${differingPages.toLocaleString('en')} of the ${total} pages of ${name} differ at lsn:${lsn}, such as ${examples.join(', ')}.`;
}

export function detachedText(
  { name, otherRegion, isOtherDetached, remaining }: Detached,
  region: string | null,
): string {
  const unconfirmed = `Region ${otherRegion} did not confirm; run this command there too.\n`;
  if (remaining !== undefined) {
    const detached = `Detached ${region === null ? 'the copy' : `region ${region}`} from ${name}, which stays in ${remaining.join(', ')}.`;
    return isOtherDetached
      ? `${detached} The detached copy is now independent.\n`
      : `${detached} ${unconfirmed}`;
  }
  return isOtherDetached
    ? `Detached ${name}. Its copies here and in region ${otherRegion} are now independent.\n`
    : `Detached ${name} here. ${unconfirmed}`;
}

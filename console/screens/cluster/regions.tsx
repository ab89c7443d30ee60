/** Lists the volumes that are replicated between regions, with their roles and lag. */
import type { GlobalStatus } from '../../../compute-node/global/api.ts';
import { sentence } from '../../state/notices.ts';

export function Regions({ statuses }: { readonly statuses: readonly GlobalStatus[] }) {
  if (statuses.length === 0) return null;
  return (
    <section aria-label="Regions">
      <h2>Regions</h2>
      <ul class="lines">
        {statuses.map((status) => (
          <li key={status.name}>
            <b class={`state ${toneOf(status)}`}>{status.name}</b>
            <span>{rolesText(status)}</span>
            <span class="number">
              {status.state}, {status.lagMs.toLocaleString('en')} ms behind
            </span>
            <span class="soft fills">{noteText(status)}</span>
          </li>
        ))}
      </ul>
    </section>
  );
}

function toneOf({ state, isBlocked }: GlobalStatus): string {
  if (isBlocked || state === 'stale') return 'stopped';
  return state === 'replicating' ? 'good' : 'worn';
}

function rolesText({ role, region, otherRegion }: GlobalStatus): string {
  const here = `${region} (here)`;
  return role === 'primary'
    ? `primary ${here}, secondary ${otherRegion}`
    : `primary ${otherRegion}, secondary ${here}`;
}

function noteText({ isBlocked, isDiverged, problem, tail }: GlobalStatus): string {
  return [
    isBlocked && 'Writes are stopped by --max-lag.',
    problem !== null && sentence(problem),
    isDiverged &&
      'The copy may hold commits that the primary region lacks. Clone or export it before you drop it.',
    tail !== null && `Unreplicated commits were kept in the snapshot ${tail.snapshot}.`,
  ]
    .filter((note) => note !== false)
    .join(' ');
}
